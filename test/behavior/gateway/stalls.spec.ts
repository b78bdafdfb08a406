// A gateway resumes from a pause, during which its peer has revoked Ann's ticket without it.
import { expect, it, onTestFinished, vi } from 'vitest';
import { ClientSocket } from '../../../lib/gateway/client-socket.js';
import { MissedRefreshes } from '../../../lib/gateway/missed-refreshes.js';
import { SendQueue } from '../../../lib/gateway/send-queue.js';
import { SwarmCluster } from '../../../lib/index.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { partsOf } from '../../simulation/harness/notebook.js';
import { eventually } from '../../support/eventually.js';
import { RawClient, SESSION } from './support/raw-client.js';
import { Site } from './support/site.js';

/** Opens a feed for the caller. The node has caught up on return, but its gateway's queries wait for `answer()`. */
async function resumeWith(id: string, { isLeft = false } = {}) {
  const peer = await Site.start();
  const site = await Site.start({ joins: peer });
  await peer.app.get(SwarmCluster).ready({ nodes: 2, timeoutMs: 20_000 });
  const raw = await RawClient.open(site, site.ticket({ caller: { id } }));
  await raw.request('feed', 'lines');
  peer.app.get(KernelHolder).gatewayQueries.cutoffs.apply([['ann', '', Date.now() + 1_000, 60_000]]);
  const holder = site.app.get(KernelHolder);
  const ask = holder.gatewayQueries.ask.bind(holder.gatewayQueries);
  let answer!: () => void;
  const answered = new Promise<void>((resolve) => (answer = resolve));
  const asks = vi
    .spyOn(holder.gatewayQueries, 'ask')
    .mockImplementation((...args) => answered.then(() => ask(...args)));
  partsOf(holder).membership.detector['lastPingAt'] -= 60_000;
  raw.start('cast', 'say', 'early');
  if (isLeft) raw.socket.close();
  await eventually(() =>
    expect([asks.mock.calls.length > 0, holder.kernel.isOutdated]).toEqual([true, false]),
  );
  raw.start('cast', 'say', 'late');
  await site.room.call('say', 'secret');
  return { site, peer, raw, answer, lines: async () => String(await site.room.call('recent')) };
}

it('neither serves a revoked ticket nor sends its client newer data', async () => {
  const { raw, answer, lines } = await resumeWith('ann');
  answer();
  await raw.closed;
  expect(JSON.stringify(raw.notices)).not.toContain('secret');
  expect(await lines()).not.toMatch(/early|late/);
});

it("continues another caller's feed without a new snapshot", async () => {
  const { raw, answer } = await resumeWith('ben');
  answer();
  await eventually(() =>
    expect(JSON.stringify(raw.notices).match(/snapshot|secret|early|late/g)).toEqual([
      'snapshot',
      'secret',
      'early',
      'late',
    ]),
  );
});

it('delivers the casts of a page that has been left in the meantime', async () => {
  const { raw, answer, lines } = await resumeWith('ben', { isLeft: true });
  await raw.closed;
  answer();
  await eventually(async () => expect(await lines()).toContain('early'));
});

it.each([
  ['ben', 'shuts down', true],
  ['ann', 'shuts down', false],
  ['ben', 'drains', true],
  ['ann', 'drains', false],
])('checks the held casts of %s before it %s', async (id, how, isDelivered) => {
  const { site, peer, answer } = await resumeWith(id);
  const waits = vi.spyOn(site.app.get(KernelHolder).kernel, 'serveRequestsFor');
  const stopped = how === 'drains' ? site.app.get(SwarmCluster).drain() : site.close();
  await Promise.race([stopped, eventually(() => expect(waits.mock.calls.length).toBeGreaterThan(2))]);
  answer();
  await stopped;
  expect(String(await peer.room.call('recent')).match(/early|late/g)).toEqual(
    isDelivered ? ['early', 'late'] : null,
  );
});

it("doesn't count the wait for a peer toward a cast's deadline", async () => {
  const { raw, answer, lines } = await resumeWith('ben');
  raw.send('cast', 100, SESSION, 'say', 'expired', false, 0, '');
  raw.start('cast', 'say', 'last');
  const arrivals = vi.spyOn(ClientSocket.prototype as never, 'arrived');
  const time = vi.spyOn(SendQueue.prototype, 'time', 'get');
  onTestFinished(() => void vi.restoreAllMocks());
  raw.socket.ping();
  await eventually(() => expect(arrivals).toHaveBeenCalledWith(expect.objectContaining({ kind: 'socket' })));
  time.mockReturnValue(7_200_000);
  answer();
  await eventually(async () => expect(await lines()).toMatch(/early,ben:late,ben:last$/));
});

it("doesn't hold back replies on a node that had no peers", async () => {
  const site = await Site.start();
  const raw = await RawClient.open(site, site.ticket({ caller: { id: 'ben' } }));
  const { detector } = partsOf(site.app.get(KernelHolder)).membership;
  const { runtime, suspectAfterMs } = detector['parts'];
  // The pauses follow each other without a break.
  Object.defineProperty(detector, 'lastPingAt', { get: () => runtime.now() - 2 * suspectAfterMs, set() {} });
  const waits = vi.spyOn(MissedRefreshes.prototype, 'catchingUp', 'get');
  onTestFinished(() => waits.mockRestore());
  await raw.request('call', 'recent');
  expect(new Set(waits.mock.results.map(({ value }) => value))).toEqual(new Set([undefined]));
});
