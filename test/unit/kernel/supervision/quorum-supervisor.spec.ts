import { describe, expect, it } from 'vitest';
import { type Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import type { QuorumPhase } from '../../../../lib/kernel/supervision/quorum-state.js';
import {
  QuorumSupervisor,
  type QuorumSupervisorParts,
} from '../../../../lib/kernel/supervision/quorum-supervisor.js';

const ignore = (): void => undefined;

/**
 * Builds the supervisor of a node that has a lease. The test controls when peers acknowledge and when time
 * slices run.
 */
function quorum() {
  const held: Array<() => void> = [];
  const slices: Array<() => void> = [];
  const events: string[] = [];
  const gate = { until: 0 };
  const row = { name: 'name-1', type: 'Once', status: RowStatus.suspended } as Row;
  const parts = {
    quorums: new Map([['Once', 2]]),
    leaseMs: 3_000,
    runtime: { now: () => 0, sliceEnd: () => -1, deferSlice: (slice: () => void) => void slices.push(slice) },
    host: { allowMessagesUntil: (_type: string, until: number) => (gate.until = until) },
    membership: { leases: { isHeld: () => true, end: ignore, renew: ignore } },
    rows: { values: () => Array.from({ length: 1_000 }, () => row), has: () => true },
    logPublisher: {
      whenAcknowledged: (_acks: number, _except: undefined, done: () => void) => void held.push(done),
    },
    logger: { warn: ignore, log: ignore },
    emit: ({ type }: { type: string }) => void events.push(type),
    rescanRows: ignore,
  } as unknown as QuorumSupervisorParts;
  const acknowledge = (): void => held.splice(0).forEach((done) => done());
  const finishStop = (): void => {
    while (slices.length > 0) slices.shift()!();
  };
  return { quorum: new QuorumSupervisor(parts), held, events, gate, acknowledge, finishStop };
}

function quorumIn(phase: QuorumPhase): ReturnType<typeof quorum> {
  const made = quorum();
  made.quorum.leasesChanged([], ['Once']);
  if (phase === 'running') made.acknowledge();
  if (phase === 'paused') made.quorum.leasesChanged(['Once'], []);
  if (phase === 'stopping') made.quorum.selfFenced('other', ignore);
  expect(made.quorum.mayRestart('Once')).toBe(phase === 'running');
  made.events.length = 0;
  return made;
}

describe('acknowledged', () => {
  it('when syncing: allows restarts', () => {
    const { quorum: one, acknowledge } = quorumIn('syncing');
    acknowledge();
    expect(one.mayRestart('Once')).toBe(true);
  });

  it.each(['paused', 'stopping'] as const)('when %s: is ignored', (phase) => {
    const { quorum: one, acknowledge } = quorumIn(phase);
    acknowledge();
    expect(one.mayRestart('Once')).toBe(false);
  });
});

describe('leaseLost', () => {
  it('when running: blocks restarts', () => {
    const { quorum: one, events } = quorumIn('running');
    one.leasesChanged(['Once'], []);
    expect([one.mayRestart('Once'), events]).toEqual([false, ['lease-lost']]);
  });

  it('when stopping: keeps blocking messages', () => {
    const { quorum: one, gate } = quorumIn('stopping');
    one.leasesChanged(['Once'], []);
    one.leaseExtended('Once', 3_000);
    expect(gate.until).toBe(-Infinity);
  });
});

describe('leaseGained', () => {
  it('when paused: emits lease-regained, and allows restarts once peers have acknowledged', () => {
    const { quorum: one, events, acknowledge } = quorumIn('paused');
    one.leasesChanged([], ['Once']);
    expect([one.mayRestart('Once'), events]).toEqual([false, ['lease-regained']]);
    acknowledge();
    expect(one.mayRestart('Once')).toBe(true);
  });

  it.each(['syncing', 'stopping'] as const)('when %s: emits nothing', (phase) => {
    const { quorum: one, events } = quorumIn(phase);
    one.leasesChanged([], ['Once']);
    expect(events).toEqual([]);
  });
});

describe('stop', () => {
  it.each(['syncing', 'running', 'paused', 'stopping'] as const)(
    'when %s: blocks messages and restarts, and calls back once the last worker has stopped',
    (phase) => {
      const { quorum: one, gate, finishStop } = quorumIn(phase);
      let calls = 0;
      one.leaseExtended('Once', 3_000);
      one.selfFenced('other', () => calls++);
      expect([one.mayRestart('Once'), gate.until, calls]).toEqual([false, -Infinity, 0]);
      finishStop();
      expect(calls).toBe(1);
    },
  );
});

describe('stopped', () => {
  it('when stopping: accepts the next lease', () => {
    const { quorum: one, gate, events, finishStop, acknowledge } = quorumIn('stopping');
    finishStop();
    one.leaseExtended('Once', 3_000);
    one.leasesChanged([], ['Once']);
    acknowledge();
    expect([one.mayRestart('Once'), gate.until, events]).toEqual([true, 3_000, ['lease-regained']]);
  });
});

it("doesn't stop a worker right after the quorum is lost, even before viewChanged() has run", () => {
  const stopped: string[] = [];
  const row = { name: 'name-1', type: 'Once', status: RowStatus.running } as Row;
  const parts = {
    quorums: new Map([['Once', 2]]),
    placements: { isBelowQuorum: () => true },
    rows: { has: () => true },
    host: { allowMessagesUntil: () => undefined, stop: (name: string) => void stopped.push(name) },
  } as unknown as QuorumSupervisorParts;
  new QuorumSupervisor(parts).hostMissing(row);
  expect(stopped).toEqual([]);
});

describe('workers that were suspended because the lease was lost', () => {
  it('can restart only after all peers have acknowledged the most recently suspended rows', () => {
    const { quorum: one, held } = quorum();
    one.leasesChanged([], ['Once']);
    one.leasesChanged(['Once'], []);
    one.leasesChanged([], ['Once']);
    expect(held).toHaveLength(2);
    held[0]?.();
    expect(one.mayRestart('Once')).toBe(false);
    held[1]?.();
    expect(one.mayRestart('Once')).toBe(true);
  });
});
