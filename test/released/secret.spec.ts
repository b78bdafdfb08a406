// Nodes of this build and the latest release encrypt their links in the same way. The nodes use real TCP.
import { MessagePattern } from '@nestjs/microservices';
import { afterAll, describe, expect, it } from 'vitest';
import type { SwarmModuleOptions } from '../../lib/index.js';
import { PATIENT } from '../e2e/support/patience.js';
import { bootApp } from '../support/boot-app.js';
import { Authority } from '../support/certificates.js';
import { LATEST_RELEASE } from './released-build.js';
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
  const app = await bootApp({ imports: [swarm], providers: [Echo] });
  const registry = app.get(library.SwarmRegistry);
  await registry.register(name, Echo);
  return { name, registry, cluster: app.get(library.SwarmCluster) };
}

describe.each([
  ['without TLS', {}],
  ['with TLS 1.2', { tls: { ...tls, maxVersion: 'TLSv1.2' } }],
  ['with TLS 1.3', { tls }],
] as const)('a mixed cluster with a secret, %s', (_, options) => {
  it('carries calls between all nodes', async () => {
    // The smaller name dials, so each build has both roles.
    const builds = { a: LATEST_RELEASE, b: 'current', c: 'current', d: LATEST_RELEASE } as const;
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
  });
});
