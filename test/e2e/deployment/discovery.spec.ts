import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';

import { Authority } from '../../support/certificates.js';
import { eventually } from '../../support/eventually.js';
import { freePort } from '../../support/free-port.js';
import { KubernetesApiServer } from '../../support/kubernetes-api-server.js';
import { AppProcess } from '../support/app-process.js';
import { expectAlone, formed, Opened, start } from '../support/discovery-processes.js';

const NODES = 3;
const opened = new Opened();
afterEach(() => opened.end());

function addressesIn(network: string): string[] {
  return Array.from({ length: NODES }, (_, index) => `${network}.${index + 1}`);
}

describe('localMachine() discovery', () => {
  it('forms a cluster without configuration', async () => {
    const common = { DISCOVERY: 'local', HOST: '127.0.0.1', PORT: '0' };
    const apps = await start(
      opened,
      common,
      Array.from({ length: NODES }, () => ({})),
    );
    await formed(apps);
  });
});

describe.skipIf(process.platform !== 'linux')('multicast() discovery', () => {
  it('forms a cluster', async () => {
    const port = await freePort();
    const common = {
      DISCOVERY: 'multicast',
      MULTICAST_PORT: String(port),
      PORT: '0',
      SECRET: 'x'.repeat(32),
    };
    const apps = await start(
      opened,
      common,
      addressesIn('127.77.3').map((HOST) => ({ HOST })),
    );
    await formed(apps);
  });

  it('forms a cluster of node:cluster workers', async () => {
    const port = await freePort();
    const common = { DISCOVERY: 'multicast', MULTICAST_PORT: String(port), HOST: '127.0.0.1', PORT: '0' };
    const environments = Array.from({ length: NODES }, () => ({}));
    const apps = await start(opened, common, environments, (app, env) => AppProcess.startWorker(app, env));
    await formed(apps);
  });

  it('keeps processes with different secrets apart and logs why', async () => {
    const port = await freePort();
    const common = { DISCOVERY: 'multicast', MULTICAST_PORT: String(port), PORT: '0' };
    const environments = addressesIn('127.77.4').map((HOST) => ({ HOST, SECRET: HOST.padEnd(32, 'x') }));
    const apps = await start(opened, common, environments);
    for (const app of apps)
      await eventually(() => expect(app.output).toContain("aren't signed with this cluster's secret"));
    await expectAlone(apps);
  });
});

describe.skipIf(process.platform !== 'linux')('kubernetes() discovery', () => {
  const authority = new Authority('kubernetes');
  afterAll(() => authority.remove());

  async function api(): Promise<KubernetesApiServer> {
    return opened.add(await KubernetesApiServer.start(authority));
  }

  it("forms a cluster from the service's pods", async () => {
    const server = await api();
    const addresses = addressesIn('127.77.5');
    const port = await freePort();
    server.put(
      'api-1',
      addresses.map((address) => ({ address, ready: false })),
      [{ name: 'swarm', port }],
    );
    const common = { DISCOVERY: 'kubernetes', API: server.url, FOLDER: server.folder, PORT: String(port) };
    const apps = await start(
      opened,
      common,
      addresses.map((HOST) => ({ HOST })),
    );
    await formed(apps);
  });

  it('forms a cluster when an endpoint appears after a broken watch', async () => {
    const server = await api();
    const addresses = addressesIn('127.77.6');
    const port = await freePort();
    const common = { DISCOVERY: 'kubernetes', API: server.url, FOLDER: server.folder, PORT: String(port) };
    const apps = await start(
      opened,
      common,
      addresses.map((HOST) => ({ HOST })),
    );
    await expectAlone(apps);
    server.breakWatches();
    const [first] = addresses;
    server.put('api-1', [{ address: first! }], [{ name: 'swarm', port }]);
    await formed(apps);
    for (const app of apps) expect(await app.ask('nodes')).toHaveLength(NODES);
  });
});

describe.skipIf(process.platform !== 'linux')('staticPeers() with a file', () => {
  it('forms a cluster when the file is mounted like a ConfigMap', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'nestjs-swarm-peers-'));
    opened.add({ end: () => Promise.resolve(rmSync(folder, { recursive: true, force: true })) });
    const addresses = Array.from({ length: NODES }, (_, index) => `127.77.2.${index + 1}`);
    const PORT = String(await freePort());
    const common = { DISCOVERY: 'file', FILE: join(folder, 'peers'), PORT };
    const apps = await start(
      opened,
      common,
      addresses.map((HOST) => ({ HOST })),
    );
    await expectAlone(apps);
    for (const app of apps)
      await eventually(() => expect(app.output).toContain(`${common.FILE} does not exist`));

    mkdirSync(join(folder, '..v1'));
    writeFileSync(
      join(folder, '..v1', 'peers'),
      `# all of them\n${addresses.map((a) => `${a}:${PORT}\n`).join('')}`,
    );
    symlinkSync(join('..data', 'peers'), join(folder, 'peers'));
    symlinkSync('..v1', join(folder, '..data_tmp'));
    renameSync(join(folder, '..data_tmp'), join(folder, '..data'));
    await formed(apps);
  });
});
