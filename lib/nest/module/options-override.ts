import type { SwarmModuleOptions } from '../options/swarm-options.js';

/** Changes the options of an application that runs as a script or a test. A global module provides it. */
export class OptionsOverride {
  constructor(
    readonly purpose: 'script' | 'test',
    readonly apply: (options: SwarmModuleOptions) => SwarmModuleOptions,
  ) {}
}
