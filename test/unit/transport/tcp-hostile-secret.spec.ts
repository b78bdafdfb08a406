import type { LoggerService } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';

import {
  staticPeers,
  SwarmCluster,
  SwarmConfigurationError,
  SwarmModule,
  SwarmRegistry,
  SwarmWorker,
  type SwarmModuleOptions,
} from '../../../lib/index.js';
import { bootApp } from '../../support/boot-app.js';
import { waitUntil } from '../../support/wait-until.js';

/** Distinctive values, so that even a partial leak is detected. */
const SECRETS = ['first-swordfish-d41d8cd98f00b204', 'second-swordfish-e9800998ecf8427e'];
const FOREIGN = 'foreign-swordfish-a87ff679a2f3e71d';

@SwarmWorker()
class Echo {
  @MessagePattern('echo')
  echo(): string {
    return 'here';
  }
}

/** Records log lines at every level. */
class EveryLine implements LoggerService {
  readonly lines: string[] = [];
  readonly error = this.writer('error');
  readonly warn = this.writer('warn');
  readonly log = this.writer('log');
  readonly debug = this.writer('debug');
  readonly verbose = this.writer('verbose');
  readonly fatal = this.writer('fatal');

  private writer(level: string) {
    return (...message: unknown[]): void =>
      void this.lines.push(`${level} ${inspect(message, { depth: 10 })}`);
  }
}

const logger = new EveryLine();

async function boot(options: SwarmModuleOptions) {
  const app = await bootApp(
    { imports: [SwarmModule.forRoot({ cluster: 'shop', debug: true, ...options })], providers: [Echo] },
    { logger },
  );
  const [cluster, registry] = [app.get(SwarmCluster), app.get(SwarmRegistry)];
  return { app, cluster, registry, address: `127.0.0.1:${cluster.self.port}` };
}

describe('the cluster secret', () => {
  it('never appears in logs, inspect() output, or errors', async () => {
    const a = await boot({ secret: SECRETS, node: { name: 'a' }, discovery: [] });
    const discovery = [staticPeers([a.address])];
    const b = await boot({ secret: SECRETS.toReversed(), node: { name: 'b' }, discovery });
    await a.cluster.ready({ nodes: 2 });
    await b.registry.register('one', Echo);
    expect(await a.registry.call('one', 'echo')).toBe('here');

    // Both sides log that the secrets differ.
    const foreign = await boot({ secret: FOREIGN, node: { name: 'c' }, discovery });
    const open = await boot({ node: { name: 'd' }, discovery });
    const strangers = (): number => a.cluster.inspect().transport.counters['handshake-stranger'] ?? 0;
    await waitUntil(() => strangers() >= 2, 'both fail to authenticate');
    const refused: unknown = await boot({ secret: [FOREIGN, ''], discovery: [] }).catch(
      (error: unknown) => error,
    );
    expect(refused).toBeInstanceOf(SwarmConfigurationError);

    const nodes = [a, b, foreign, open];
    const shown = nodes.map(
      ({ cluster }) => JSON.stringify(cluster.inspect()) + inspect(cluster.nodes(), { depth: 10 }),
    );
    const explained = JSON.stringify(a.cluster.explain('one'));
    await Promise.all(nodes.map(({ app }) => app.close()));
    const all = [
      ...logger.lines,
      ...shown,
      explained,
      inspect(refused, { depth: 10, showHidden: true }),
    ].join('\n');
    // Make sure that each level was exercised.
    for (const level of ['debug', 'log', 'warn'])
      expect(
        logger.lines.filter((line) => line.startsWith(level)),
        level,
      ).not.toEqual([]);
    expect(all).toContain('check that all nodes have the same secret');
    expect(all).not.toMatch(/swordfish/);
    for (const secret of [...SECRETS, FOREIGN]) {
      for (const encoding of ['hex', 'base64', 'base64url'] as const)
        expect(all).not.toContain(Buffer.from(secret).toString(encoding));
    }
  });
});
