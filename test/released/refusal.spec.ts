// A node of 0.7.0 and one of this build can't link, but a node of the latest release links to both. Whichever arrives
// last must give way, so that no worker runs twice (guarantee P1). The nodes use real TCP, and share a store.
import { MessagePattern } from '@nestjs/microservices';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import type { SwarmModuleOptions } from '../../lib/index.js';
import { SwarmConfigurationError } from '../../lib/index.js';
import { openSqlite } from '../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../e2e/support/patience.js';
import { bootApp } from '../support/boot-app.js';
import { Authority } from '../support/certificates.js';
import { LATEST_RELEASE } from './released-build.js';
import { type Build, loadBuild } from './support/stores.js';

const OUTDATED = '0.7.0';
const PROBLEM = `runs a release of nestjs-swarm before ${LATEST_RELEASE}; upgrade all nodes to ${LATEST_RELEASE} first`;
const NAMES = Array.from({ length: 30 }, (_, index) => `counter-${index}`);

const authority = new Authority();
afterAll(() => authority.remove());
const { key, cert } = authority.issue('IP:127.0.0.1');
const SECURED = { secret: 's'.repeat(32), tls: { key, cert, ca: authority.cert } };

async function newCluster(options: SwarmModuleOptions) {
  const database = await openSqlite(':memory:');
  onTestFinished(() => database.close());
  /** The builds that have started a worker. */
  const hosts = new Set<Build>();
  const logs: string[] = [];
  let total = 0;

  /** @param peer the only node that discovery finds */
  async function boot(build: Build, peer?: { readonly address: string }) {
    const { library, stores } = await loadBuild(build);

    @library.SwarmWorker({ type: 'Counter' })
    class Counter {
      @library.SwarmState() private count = 0;

      onWorkerStart(): void {
        hosts.add(build);
      }

      @MessagePattern('add')
      add(): number {
        return ++this.count;
      }
    }
    const swarm = library.SwarmModule.forRoot({
      ...PATIENT,
      cluster: 'shop',
      node: { host: '127.0.0.1', port: 0 },
      discovery: peer ? [library.staticPeers([peer.address])] : [],
      store: stores.sqliteStore(database, { acceptDataLoss: true }),
      ...options,
    });
    const log = (line: unknown) => void logs.push(String(line));
    const app = await bootApp(
      { imports: [swarm], providers: [Counter] },
      { logger: { log, warn: log, error: log } },
    );
    const [cluster, registry] = [app.get(library.SwarmCluster), app.get(library.SwarmRegistry)];
    return {
      cluster,
      address: `127.0.0.1:${cluster.self.port}`,
      close: () => app.close(),
      /** Adds to every counter, and checks that none has lost or repeated a change. */
      async count(): Promise<void> {
        const counts = await Promise.all(NAMES.map((name) => registry.ref(name, 'Counter').call('add')));
        total++;
        expect(counts).toEqual(NAMES.map(() => total));
      },
    };
  }

  /** Boots a node, and if `isBridged`, one of the latest release beside it. Returns the first one, and the last one. */
  async function begin(build: Build, isBridged: boolean) {
    const first = await boot(build);
    const last = isBridged ? await boot(LATEST_RELEASE, first) : first;
    for (const { cluster } of [first, last]) await cluster.ready({ nodes: isBridged ? 2 : 1 });
    await first.count();
    return [first, last] as const;
  }
  return { boot, begin, hosts, logs };
}

describe.each([
  ['directly', false, {}],
  ['directly, with a secret', false, { secret: SECURED.secret }],
  ['directly, with a secret and TLS', false, SECURED],
  [`through a node of ${LATEST_RELEASE}`, true, {}],
])('if the nodes meet %s', (_, isBridged, options) => {
  it(`fails the bootstrap beside ${OUTDATED}, and boots once that node is gone`, async () => {
    const { boot, begin, hosts } = await newCluster(options);
    const [old, contact] = await begin(OUTDATED, isBridged);
    const error: unknown = await boot('current', contact).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(SwarmConfigurationError);
    expect(String(error)).toContain(`${old.cluster.self.id} ${PROBLEM}`);
    for (const node of [old, contact]) await node.count();
    expect(hosts).not.toContain('current');

    await old.close();
    await (await boot('current', isBridged ? contact : undefined)).count();
  });

  it(`keeps its workers, and lets a late node of ${OUTDATED} host none`, async () => {
    const { boot, begin, hosts, logs } = await newCluster(options);
    const [current, contact] = await begin('current', isBridged);
    const old = await boot(OUTDATED, contact);
    expect(logs).toEqual(
      expect.arrayContaining([
        expect.stringContaining(`${old.cluster.self.id} ${PROBLEM}. Until that node is gone`),
        expect.stringContaining(`${current.cluster.self.id} rejected this node as a host`),
      ]),
    );
    expect(old.cluster.self.hosting).toBe(false);
    for (const node of [current, contact]) await node.count();
    expect(hosts).not.toContain(OUTDATED);

    await old.close();
    await current.count();
  });
});
