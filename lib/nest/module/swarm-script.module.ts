import { Global, Module } from '@nestjs/common';
import { OptionsOverride } from './options-override.js';

const override = new OptionsOverride('script', (options) => ({
  ...options,
  jobs: false,
  minNodes: 1,
  node: {
    ...options.node,
    // A server on the same machine may have the configured port.
    port: 0,
    listenPort: undefined,
    // Without a store, the state of the script's workers would end with it.
    hosting: options.store ? options.node?.hosting : false,
  },
}));

/**
 * Import it beside your `AppModule` in a script, such as a seed. The node then runs no jobs, ignores `minNodes`, and uses
 * a free port.
 *
 * If servers are running, the script calls their workers. Otherwise, if there's a store, it hosts the workers itself,
 * which also runs their due reminders and tasks. Bootstrap fails if the store shows running servers that the script
 * can't join.
 */
@Global()
@Module({ providers: [{ provide: OptionsOverride, useValue: override }], exports: [OptionsOverride] })
export class SwarmScriptModule {}
