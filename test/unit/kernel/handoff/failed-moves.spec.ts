// Tests retries of moves that fail in the worker's own code.
import { describe, expect, it } from 'vitest';
import type { SwarmEvent } from '../../../../lib/common/events/index.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, workerType } from '../assembly/support/kernel-swarm.js';

type Failure = Extract<SwarmEvent, { type: 'handoff-failed' }>;

/**
 * Adds a second node. Depending on `broken`, workers either fail to start there or throw in their `begin`
 * hook.
 */
async function joined(broken: { start: string[] | 'all'; begin: boolean }, takesMs = 0) {
  const swarm = new KernelSwarm();
  let isJoining = false;
  const stayed: number[] = [];
  const type = workerType('Device', {
    create: () => ({ ticks: true }),
    async start(_, { name }) {
      if (!isJoining || (broken.start !== 'all' && !broken.start.includes(name))) return;
      await new Promise<void>((done) => void swarm.nodes[0]!.runtime.after(takesMs, done));
      throw new Error('connect ECONNREFUSED');
    },
    begin(worker) {
      if (broken.begin) throw new Error('cannot save');
      (worker as { ticks: boolean }).ticks = false;
      return resume(7);
    },
    end: () => undefined,
    stay(worker, state) {
      (worker as { ticks: boolean }).ticks = true;
      stayed.push(Number(state));
    },
    handler: (pattern) =>
      pattern === 'ticks'
        ? { accepts: 'message', invoke: (worker) => (worker as { ticks: boolean }).ticks }
        : undefined,
  });
  const [first] = await swarm.form(1, { types: [type] });
  const names = Array.from({ length: 40 }, (_, index) => `name-${index}`);
  for (const name of names) await swarm.settle(first!.kernel.register(name, 'Device', undefined, {}));
  const failures: Failure[] = [];
  first!.kernel.onEvent((event) => event.type === 'handoff-failed' && failures.push(event));
  isJoining = true;
  const second = swarm.boot({ types: [type] });
  await swarm.settle(second.kernel.ready({ nodes: 2 }));
  const theirs = names.filter((name) => first!.kernel.ownerOf(name, 'Device') === second.kernel.self.id);
  const areThere = (): boolean =>
    theirs.every((name) => first!.kernel.lookup(name)?.node === second.kernel.self.id);
  return { swarm, first: first!, second, names, theirs, failures, stayed, areThere };
}

describe('workers that fail to start on a new node', () => {
  it('stay on the source, run their stay hook, and move once the start succeeds', async () => {
    const broken = { start: 'all' as 'all' | string[], begin: false };
    const { swarm, first, theirs, failures, stayed, areThere } = await joined(broken);
    expect(theirs.length).toBeGreaterThan(5);
    await swarm.until(() => failures.length === theirs.length);
    for (const name of theirs) {
      const call = { pattern: 'ticks', data: undefined, timeoutMs: undefined, chain: [] };
      expect(await swarm.settle(first.kernel.call(name, call))).toBe(true);
    }
    expect(stayed).toEqual(theirs.map(() => 7));
    await swarm.settle(first.kernel.settled({}), 500);
    broken.start = [];
    await swarm.until(areThere, 2_000);
  });

  it('are retried individually with a backoff of 1 to 30 seconds', async () => {
    const broken = { start: 'all' as 'all' | string[], begin: false };
    const { swarm, failures, theirs, areThere, second } = await joined(broken);
    const [one, ...others] = theirs;
    broken.start = [one!];
    await swarm.until(() =>
      others.every((name) => second.kernel.lookup(name)?.node === second.kernel.self.id),
    );
    await swarm.scheduler.advance(300_000);
    const own = failures.filter(({ name }) => name === one);
    for (const [index, { attempt, pauseMs, at }] of own.entries()) {
      expect(attempt).toBe(index + 1);
      expect(pauseMs).toBeGreaterThanOrEqual(Math.min(1_000 * 2 ** index, 30_000));
      expect(pauseMs).toBeLessThanOrEqual(Math.min(1_500 * 2 ** index, 30_000));
      const next = own[index + 1];
      if (next) expect(next.at - at).toBeGreaterThanOrEqual(pauseMs! - 1);
    }
    expect(own.length).toBeGreaterThan(10);
    broken.start = [];
    await swarm.until(areThere, 31_000);
  });

  it('spend only a small share of their time paused, even if each attempt is slow', async () => {
    const { swarm, failures } = await joined({ start: 'all', begin: false }, 4_000);
    await swarm.until(() => failures.length > 0);
    for (const { pauseMs } of failures) expect(pauseMs).toBeGreaterThanOrEqual(20_000);
  });
});

it('retries a move whose begin hook threw', async () => {
  const broken = { start: [], begin: true };
  const { swarm, theirs, failures, areThere } = await joined(broken);
  await swarm.until(() => failures.length >= 2 * theirs.length);
  expect(areThere()).toBe(false);
  broken.begin = false;
  await swarm.until(areThere, 5_000);
});
