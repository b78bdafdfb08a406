// Nodes of this build encrypt their links with the secret, and still link to 0.7.0, which only authenticates them.
// The nodes use real TCP.
import { MessagePattern } from '@nestjs/microservices';
import { afterAll, describe, expect, it } from 'vitest';
import type { SwarmModuleOptions } from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { bootApp } from '../support/boot-app.js';
import { Authority } from '../support/certificates.js';
import { QuietLogger } from '../support/quiet.logger.js';
import { type Build, loadBuild } from './support/stores.js';

/** Payloads that a link copies, sends uncopied, and fragments. */
const PAYLOADS = [10, 30_000, 300_000].map((length) => 'x'.repeat(length));

const authority = new Authority();
afterAll(() => authority.remove());
const tls = { ...authority.issue('IP:127.0.0.1'), ca: authority.cert };

/** Boots a node that hosts one worker, which has the node's name. */
async function boot(build: Build, name: string, peers: readonly string[], options: SwarmModuleOptions) {
  const { library } = await loadBuild(build);

  @library.SwarmWorker({ type: name })
  class Echo {
    @MessagePattern('echo')
    echo(payload: string): string {
      return `${name} ${payload}`;
    }
  }
  const swarm = library.SwarmModule.forRoot({
    ...PATIENT,
    cluster: 'shop',
    secret: 's'.repeat(32),
    node: { name, host: '127.0.0.1', port: 0 },
    discovery: peers.length > 0 ? [library.staticPeers(peers)] : [],
    ...options,
  });
  const logger = new QuietLogger();
  const app = await bootApp({ imports: [swarm], providers: [Echo] }, { logger });
  const registry = app.get(library.SwarmRegistry);
  await registry.register(name, Echo);
  return { name, registry, logger, cluster: app.get(library.SwarmCluster) };
}

describe.each([
  ['without TLS', {}, 1],
  ['with TLS 1.2', { tls: { ...tls, maxVersion: 'TLSv1.2' } }, 0],
  ['with TLS 1.3', { tls }, 0],
] as const)('a mixed cluster with a secret, %s', (_, options, warnings) => {
  it('carries calls between all nodes, and warns once if a link is readable', async () => {
    // The smaller name dials, so each build has both roles.
    const builds = { a: '0.7.0', b: 'current', c: 'current', d: '0.7.0' } as const;
    const nodes: Array<Awaited<ReturnType<typeof boot>>> = [];
    for (const [name, build] of Object.entries(builds)) {
      const peers = nodes.map(({ cluster }) => `127.0.0.1:${cluster.self.port}`);
      nodes.push(await boot(build, name, peers, options));
    }
    for (const { cluster } of nodes) await cluster.ready({ nodes: nodes.length });

    for (const { registry } of nodes)
      for (const { name } of nodes)
        for (const payload of PAYLOADS)
          expect(await registry.call(name, 'echo', payload)).toBe(`${name} ${payload}`);

    for (const { cluster } of nodes)
      expect(cluster.inspect().transport.counters).not.toHaveProperty('linksForged');
    for (const { logger } of nodes.slice(1, 3))
      expect(logger.lines.filter((line) => line.includes('not encrypted'))).toEqual(
        Array(warnings).fill(
          expect.stringMatching(/WARN.*links to nodes of nestjs-swarm 0\.7\.0, such as a@/),
        ),
      );
  });
});
