import { expect, it, vi } from 'vitest';
import { partsOf } from '../harness/notebook.js';
import { isUp, namesWhere } from '../harness/simulated-swarm.js';
import { BUSY_SEEDS, BUSY_SITUATIONS, BusyCluster, busyNode } from '../runs/busy-nodes.run.js';
import { expectClean } from './expect-clean.js';

it.each(BUSY_SITUATIONS)('loses nothing with a busy node if %s', (situation) =>
  expectClean(BUSY_SEEDS, (seed) => busyNode(seed, situation)),
);

it('waits for as long as a peer hears a member, and says for whom', async () => {
  const cluster = new BusyCluster({ seed: 0, loses: (_random, _from, _to, frame) => 'step' in frame });
  const { swarm } = cluster;
  const [hidden] = await cluster.form(2);
  const fresh = cluster.boot();
  swarm.network.cut(fresh.key, hidden!.key);
  await swarm.advance(300_000);
  expect(fresh.kernel.self.status).toBe('joining');
  expect(swarm.story.join('\n')).toContain(
    `starts no workers until it has linked to ${hidden!.kernel.self.id}`,
  );
  swarm.crash(hidden!);
  await cluster.write(fresh);
  expect(cluster.violations).toEqual([]);
});

it('names a frozen process, and starts alone only after ten times suspectAfterMs', async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const { swarm } = cluster;
  const [frozen] = await cluster.form(1);
  swarm.pause(frozen!);
  const { kernel } = cluster.boot();
  await swarm.advance(30_000);
  expect(kernel.self.status).toBe('joining');
  expect(swarm.story.join('\n')).toContain(`Waiting for: ${frozen!.key} (slow to respond)`);
  await swarm.advance(3_000);
  expect(kernel.self.status).toBe('up');
});

it("doesn't wait for a frozen process that its peers have declared down", async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const [frozen] = await cluster.form(2);
  cluster.swarm.pause(frozen!);
  await cluster.swarm.advance(5_000);
  const { kernel } = cluster.boot();
  await cluster.swarm.advance(1_500);
  expect(kernel.self.status).toBe('up');
});

/** Pauses all nodes, and resumes all but the first. Returns the resumed nodes. */
async function stallBesideFrozen(cluster: BusyCluster, count: number) {
  const { swarm } = cluster;
  const [, ...others] = await cluster.form(count + 1);
  for (const node of swarm.nodes) swarm.pause(node);
  await swarm.advance(4_000);
  await cluster.resume(...others);
  return others;
}

it("doesn't let two stalled nodes and a new one wait for each other", async () => {
  const cluster = new BusyCluster({ seed: 0 });
  await stallBesideFrozen(cluster, 2);
  await cluster.write(cluster.boot());
  expect(cluster.violations).toEqual([]);
});

it('takes over from a stalled node that leaves while a frozen process is awaited', async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const { swarm } = cluster;
  const [stalled] = await stallBesideFrozen(cluster, 1);
  const fresh = cluster.boot();
  await swarm.advance(2_000);
  await swarm.settle(swarm.stop(stalled!));
  await cluster.write(fresh);
  expect(cluster.violations, swarm.story.join('\n')).toEqual([]);
});

it("takes over from a stalled node that leaves while a running node can't link", async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const { swarm } = cluster;
  const [stalled, crashed] = await cluster.form(2);
  swarm.pause(stalled!);
  swarm.crash(crashed!);
  // This node starts empty. It has the smallest ID, so only its own dials can open a link.
  const { node: empty } = swarm.boot(7000);
  swarm.network.cut(empty.key, stalled!.key);
  await cluster.until(() => isUp(empty.kernel), 'it never started alone');
  const dial = vi.spyOn(swarm.network.at(empty.kernel.self)!, 'dial').mockReturnValue();
  await swarm.advance(10_000);
  swarm.network.heal();
  await cluster.resume(stalled!);
  const fresh = cluster.boot();
  await swarm.advance(60_000);
  expect(fresh.kernel.self.status).toBe('joining');
  expect((await swarm.settle(swarm.stop(stalled!))).left).toEqual([]);
  dial.mockRestore();
  await cluster.until(() => swarm.isFormed, 'the nodes never linked');
  await cluster.write(fresh);
  expect(cluster.violations).toEqual([]);
});

it('joins nodes that stall again before they have caught up', async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const { swarm } = cluster;
  const throttled = await cluster.form(2);
  for (const node of throttled) swarm.pause(node);
  await swarm.advance(4_000);
  const { kernel } = cluster.boot();
  for (let turn = 0; turn < 40; turn++) {
    const node = throttled[turn % 2]!;
    swarm.resume(node);
    await swarm.advance(30);
    swarm.pause(node);
    await swarm.advance(1_750);
  }
  expect(throttled.map((node) => partsOf(node).membership.stall.isCatchingUp)).toEqual([true, true]);
  expect(kernel.self.status).toBe('up');
});

it.each([0, 1, 2, 3, 4, 5])(
  "doesn't hand off outdated states while a busy node links (seed %i)",
  async (seed) => {
    const cluster = new BusyCluster({ seed });
    const [stalled] = await cluster.replacePeerOfPaused(1);
    const fresh = cluster.boot();
    await cluster.resume(stalled!);
    const stopped = cluster.swarm.stop(stalled!);
    await cluster.write(fresh);
    await cluster.swarm.settle(stopped);
    expect(cluster.violations).toEqual([]);
  },
);

it("waits beyond pollMs for a busy survivor's position in a crashed node's log", async () => {
  const cluster = new BusyCluster({ seed: 0 });
  const { swarm } = cluster;
  const [busy, calm, crashed] = await cluster.form(3);
  const name = namesWhere(20, (home) => home(7050, 7051, 7052) === 7052).at(-1)!;
  const { orphans } = partsOf(calm!);
  cluster.keepBusy(busy!);
  await swarm.advance(5_000);
  // Only the busy node gets the row.
  swarm.network.cutOneWay(crashed!.key, calm!.key);
  await swarm.settle(crashed!.kernel.register(name, 'Counter', undefined, {}));
  swarm.crash(crashed!, true);
  await cluster.until(() => !orphans.isSettled, 'the crash was never noticed');
  const noticedAt = swarm.now;
  expect(swarm.visibleRow(calm!, name)).toBeUndefined();
  await cluster.until(() => orphans.isSettled, 'the survivors never agreed');
  expect(swarm.visibleRow(calm!, name)).toBeDefined();
  expect(swarm.now - noticedAt).toBeGreaterThan(500);
});

it('says whom it waits for after a pause', async () => {
  const { story } = await busyNode(0, 'it resumes from a pause');
  expect(story.join('\n')).toMatch(/handles no messages until it has caught up with n70/);
  expect(story.join('\n')).not.toContain('n7050 WARN no other node is left');
});
