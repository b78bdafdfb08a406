import { afterEach, expect, it } from 'vitest';
import { freePort } from '../../support/free-port.js';
import { AppSwarm } from '../support/app-swarm.js';

let swarm: AppSwarm;

afterEach(() => swarm.end());

const freePorts = (count: number): Promise<string[]> =>
  Promise.all(Array.from({ length: count }, async () => String(await freePort())));

it('discovers the whole cluster through one reachable peer', async () => {
  const [first, second, third, nobody] = await freePorts(4);
  swarm = new AppSwarm();
  await swarm.add({ PORT: first!, PEERS: '' });
  await swarm.add({ PORT: second!, PEERS: `127.0.0.1:${first}` });
  await swarm.add({ PORT: third!, PEERS: `127.0.0.1:${nobody},127.0.0.1:${second}` });
  await swarm.all('ready', 3);
  for (const nodes of await swarm.all<string[]>('nodes')) expect(nodes).toHaveLength(3);
});

it('connects to a peer that starts late or restarts', async () => {
  const [first, second] = await freePorts(2);
  swarm = new AppSwarm();
  const early = await swarm.add({ PORT: second!, PEERS: `127.0.0.1:${first}` });
  const seed = await swarm.add({ PORT: first!, PEERS: '' });
  await swarm.all('ready', 2);
  await swarm.kill(seed);
  await swarm.add({ PORT: first!, PEERS: '' });
  await early.ask('ready', 2);
  await swarm.all('ready', 2);
});
