import { afterEach, beforeEach, expect, it } from 'vitest';
import type { SwarmSnapshot } from '../../../lib/kernel/monitoring/swarm-snapshot.interface.js';
import { waitUntil } from '../../support/wait-until.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { PATIENT_ENV } from '../support/patience.js';

let swarm: AppSwarm;
let host: AppProcess;
let reader: AppProcess;

beforeEach(async () => {
  swarm = new AppSwarm({ app: 'realtime.app', env: PATIENT_ENV });
  [host, reader] = await Promise.all([swarm.add(), swarm.add({ HOSTING: 'false' })]);
  await swarm.all('ready', 2);
  await reader.ask('register', 'source', 'Source');
});
afterEach(() => swarm.end());

const streamsOfHost = async () => (await host.ask<SwarmSnapshot>('inspect')).streams;

it('keeps alternating items of 1 B and 1 MB in order', async () => {
  const sizes = Array.from({ length: 200 }, (_, index) => (index % 2 === 0 ? 1 : 2 ** 20));
  expect(await reader.ask('readBuffers', sizes)).toEqual(
    sizes.map((size, index) => ({ size, first: index, last: index })),
  );
});

it.each([
  ['stalled', 'readAndStall'],
  ['busy', 'readForever'],
])('releases everything on the host when a %s reader is killed', async (_, read) => {
  await reader.ask('register', 'journal', 'Journal');
  await reader.ask('subscribe', 10);
  await reader.ask('watchGenerators');
  await reader.ask(read);
  await waitUntil(
    async () => (await streamsOfHost()).channels === 3,
    'the feed, the live query, and the stream are open',
  );
  expect(await host.ask('openGenerators')).toBe(1);

  await swarm.kill(reader);
  await waitUntil(async () => (await host.ask('openGenerators')) === 0, "the generator's finally runs");
  await waitUntil(async () => (await streamsOfHost()).channels === 0, 'the channels close');
  expect(await streamsOfHost()).toEqual({ readers: 0, channels: 0 });
  // This stream needs the turn that the abandoned one held.
  expect(await host.ask('readBuffers', [1])).toEqual([{ size: 1, first: 0, last: 0 }]);
});
