// An attempt that follows a crash waits while another crash of its node would lose replicated state.
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { CrashWaits } from '../../../lib/kernel/durability/replicas/crash-waits.js';
import { ReplicaSaver } from '../../../lib/kernel/durability/replicas/replica-saver.js';
import { seeds } from '../../support/seeds.js';
import { upTo } from '../harness/bank.js';
import { KINDS, NAME, withCluster } from '../harness/crashing-work.js';
import { crashLoop } from '../runs/crash-waits.run.js';

const MINUTE_MS = 60_000;

describe.each(KINDS)('a crashing %s', (kind) => {
  it.each([
    ['by default', {}],
    ['if workers restart slowly', { startMs: 3_000 }],
    ['with acks: 0', { options: { acks: 0 } }],
    ['with a quorum', { hasQuorum: true }],
  ] as const)('loses no state in three nodes %s', (_, setup) =>
    withCluster(setup, async (cluster, world) => {
      cluster.replaceMs = 30_000;
      await cluster.start(kind, Infinity);
      await world.sleep(3 * MINUTE_MS);
      expect([cluster.attempts.length, await cluster.losses()]).toEqual([3, []]);
      expect(cluster.gapBefore(3)).toBeLessThan(50_000);
    }),
  );

  it.each(seeds(4))('loses no state while its nodes are replaced, seed %i', async (seed) => {
    const { violations, story } = await crashLoop(seed, kind);
    expect(violations, story.join('\n')).toEqual([]);
  });

  it('loses no state in five nodes that are not replaced', () =>
    withCluster({ nodes: 5, startMs: 3_000 }, async (cluster, world) => {
      await cluster.start(kind, Infinity);
      await world.sleep(MINUTE_MS);
      expect([cluster.attempts.length, await cluster.losses()]).toEqual([3, []]);
    }));

  it('waits five minutes on the last node, warns once, and blocks no calls', () =>
    withCluster({}, async (cluster, world) => {
      await cluster.start(kind, 2);
      await world.sleep(4 * MINUTE_MS);
      expect([cluster.attempts.length, await cluster.losses()]).toEqual([2, []]);
      await world.sleep(2 * MINUTE_MS);
      expect(cluster.gapBefore(3)).toBeGreaterThan(5 * MINUTE_MS);
      expect(cluster.warnings.filter((line) => line.includes(`"${NAME}"`))).toHaveLength(1);
    }));

  it('lets the last node shut down while it waits', () =>
    withCluster({}, async (cluster, world) => {
      await cluster.start(kind, 2);
      await world.sleep(MINUTE_MS);
      const startedAt = world.now;
      await world.stop(world.alive[0]!);
      expect(cluster.attempts).toHaveLength(2);
      expect(world.now - startedAt).toBeLessThan(15_000);
    }));

  it("doesn't wait with a store", () =>
    withCluster({ hasStore: true }, async (cluster, world) => {
      await cluster.start(kind, 2);
      await world.sleep(30_000);
      expect([cluster.attempts.length, cluster.warnings]).toEqual([3, []]);
    }));
});

describe.each(KINDS)('after one crash, a %s', (kind) => {
  it.each([
    ['on the last node', { nodes: 2, startMs: 3_000 }],
    ['in three nodes', {}],
    ['with acks: 2', { options: { acks: 2 } }],
  ] as const)('continues within a second %s', (_, setup) =>
    withCluster(setup, async (cluster, world) => {
      await cluster.start(kind, 1);
      await world.sleep(20_000);
      expect(cluster.gapBefore(2)).toBeLessThan(1_500);
      expect(cluster.warnings).toEqual([]);
    }),
  );

  it('continues within a second while new workers write with acks: 0', () =>
    withCluster({ options: { acks: 0 } }, async (cluster, world) => {
      await cluster.start(kind, 1);
      for (let index = 0; index < 1_500; index++) {
        cluster.call(`new-${index >> 1}`, 'add', 1).catch(() => undefined);
        await world.sleep(1);
      }
      expect(cluster.gapBefore(2)).toBeLessThan(1_500);
    }));
});

it.each(['reminder', 'task'] as const)("doesn't delay a %s for replicas that have no room", (kind) =>
  withCluster({ options: { maxBackupBytes: 65_536 } }, async (cluster, world) => {
    await Promise.all(upTo(20).map((index) => cluster.call(`large-${index}`, 'pad', 100_000)));
    await cluster.start(kind, 1);
    await world.sleep(20_000);
    expect(cluster.gapBefore(2)).toBeLessThan(1_500);
  }),
);

it("doesn't add up a long step's unrelated crashes", () =>
  withCluster({ nodes: 2 }, async (cluster, world) => {
    cluster.attemptMs = 30 * MINUTE_MS;
    await cluster.start('task', 0);
    for (const attempts of [2, 3]) {
      await world.sleep(MINUTE_MS);
      world.crash(cluster.hostOf(NAME));
      await world.sleep(2_000);
      expect(cluster.attempts).toHaveLength(attempts);
      await world.boot();
    }
  }));

it("doesn't wait after two crashes for states that exceed maxBackupBytes", () =>
  withCluster({ nodes: 5, options: { maxBackupBytes: 65_536 } }, async (cluster, world) => {
    await Promise.all(upTo(25).map((index) => cluster.call(`large-${index}`, 'pad', 100_000)));
    await world.sleep(25_000);
    await cluster.start('task', 2);
    await world.sleep(MINUTE_MS);
    expect(cluster.attempts).toHaveLength(3);
  }));

it('keeps overdue reminders in order if the wait ends while they are checked', () =>
  withCluster({}, async (cluster, world) => {
    const delays = [1_000, 1_001, 1_002];
    for (const inMs of delays) await cluster.call(NAME, 'remind', inMs);
    const waitMs = vi.spyOn(CrashWaits.prototype, 'waitMs').mockReturnValue(0).mockReturnValueOnce(25);
    onTestFinished(() => waitMs.mockRestore());
    void world.pause(cluster.hostOf(NAME), MINUTE_MS);
    await world.sleep(30_000);
    expect(waitMs).toHaveBeenCalled();
    expect(cluster.notes.map(([inMs]) => inMs)).toEqual(delays);
  }));

it('lets a failover of many workers replicate them before the second attempt', () =>
  withCluster({}, async (cluster, world) => {
    const names = upTo(3_000).map((index) => `more-${index}`);
    await Promise.all(names.map((name) => cluster.call(name, 'add', 1)));
    await cluster.start('reminder', 2);
    await world.sleep(20_000);
    const counts = await Promise.all(names.map((name) => cluster.call(name, 'add', 0)));
    expect([cluster.attempts.length, counts.filter((count) => count !== 1).length]).toEqual([2, 0]);
  }));

it('waits at most ten seconds after one crash', () =>
  withCluster({}, async (cluster, world) => {
    const hasOnlyCopy = vi.spyOn(ReplicaSaver.prototype, 'hasOnlyCopy').mockReturnValue(true);
    onTestFinished(() => hasOnlyCopy.mockRestore());
    await cluster.start('reminder', 1);
    await world.sleep(20_000);
    expect(Math.round(cluster.gapBefore(2) / 2_000)).toBeOneOf([5, 6]);
  }));

it.each(['retryTask', 'abort'] as const)("ends a task's wait after %s()", (action) =>
  withCluster({}, async (cluster, world) => {
    await cluster.start('task', 2);
    await world.sleep(MINUTE_MS);
    if (action === 'abort') await cluster.call(NAME, 'abort');
    else await cluster.swarm.retryTask({ name: NAME, task: 'job', key: 'all' });
    await world.sleep(1_000);
    expect(cluster.attempts).toHaveLength(action === 'abort' ? 2 : 3);
    expect(await cluster.call(NAME, 'isPending')).toBe(false);
  }),
);

it("doesn't let a later reminder overtake an overdue one that waits", () =>
  withCluster({ startMs: 3_000 }, async (cluster, world) => {
    await cluster.call(NAME, 'remind', 1_000);
    await cluster.start('reminder', 1);
    await world.sleep(10_000);
    expect(cluster.gapBefore(2)).toBeGreaterThan(1_000);
    expect(cluster.notes).toEqual([[1_000, 2]]);
  }));

it("runs a worker's other reminders while one waits on the last node", () =>
  withCluster({}, async (cluster, world) => {
    await cluster.call(NAME, 'remind', 30_000);
    await cluster.start('reminder', 2);
    await world.sleep(31_000);
    expect(cluster.notes).toEqual([[30_000, 2]]);
  }));

it("doesn't delay a task that calls fail() on a single node", () =>
  withCluster({ nodes: 1 }, async (cluster, world) => {
    cluster.onAttempt = ({ worker }) => worker.fail(new Error('broken'));
    await cluster.start('task', 0);
    await world.sleep(20_000);
    expect([cluster.attempts.length, cluster.warnings]).toEqual([3, []]);
  }));

it("doesn't count a later crash against an outbox message that has outlived a fail()", () =>
  withCluster({ nodes: 2 }, async (cluster, world) => {
    // The first failure puts the message in doubt, so the second one leaves a marker behind.
    cluster.onAttempt = ({ worker }) => {
      if (cluster.attempts.length <= 2) worker.fail(new Error('broken'));
    };
    await cluster.start('message', 0);
    while (cluster.attempts.length < 2) await world.sleep(1);
    // This skips the backoff, so the crash comes before the sender's next attempt.
    await cluster.swarm.restart(NAME);
    await cluster.call(NAME, 'add', 0);
    expect(cluster.attempts).toHaveLength(2);
    world.crash(cluster.hostOf(NAME));
    await world.sleep(20_000);
    expect([cluster.attempts.length, cluster.warnings]).toEqual([3, []]);
  }));

it("keeps a task's two crashes through a graceful move", () =>
  withCluster({ nodes: 6 }, async (cluster, world) => {
    cluster.attemptMs = MINUTE_MS;
    cluster.onAttempt = () => {
      if (cluster.attempts.length === 3) void world.stop(cluster.hostOf(NAME));
      if (cluster.attempts.length === 4) cluster.crashes = Infinity;
    };
    await cluster.start('task', 2);
    await world.sleep(5 * MINUTE_MS);
    expect([cluster.attempts.length, await cluster.losses()]).toEqual([4, []]);
  }));
