// Judges a run by what its callers saw, and by each worker's list in the end. It knows nothing about the cluster.
import { type Call, PUTS } from './callers.js';

/** What a guarantee promises besides that no acknowledged change is lost, doubled, undone, or reordered, and no read is stale. */
export interface Checks {
  /** No call fails, unless its own node does, or a caller unregisters its worker. */
  readonly noFailures: boolean;
  /** With `noFailures`, a call may still fail with `CallInterruptedError`. */
  readonly mayInterrupt: boolean;
  /** With `noFailures`, a call may still fail because a failed handler's late branch has changed the state (a limit in docs/guides/atomicity.md). */
  readonly mayRestart?: boolean;
  /** The calls of one node are applied in the order in which it sent them. */
  readonly nodeOrder: boolean;
  /** False if the entries have no order. */
  readonly isOrdered: boolean;
}

export interface History {
  readonly calls: readonly Call[];
  /** The IDs of the calls whose entry a cast has exposed, and of the casts that must count. */
  readonly announced: ReadonlySet<number>;
  /** Each worker's entries in the end, or `undefined` if it never replied. */
  readonly finals: ReadonlyMap<string, readonly number[] | undefined>;
}

/** The patterns whose reply acknowledges that an entry will be added later. */
const DEFERRED = new Set(['reminder', 'task', 'order']);

/** Returns the violations. Each starts with its kind, such as `lost:`. */
export function violationsOf({ calls, announced, finals }: History, checks: Checks): string[] {
  const byName = new Map([...finals.keys()].map((name): [string, Call[]] => [name, []]));
  for (const call of calls) byName.get(call.name)!.push(call);
  const violations = [...finals].flatMap(([name, final]) => {
    const own = byName.get(name)!;
    if (!final) return `unavailable: "${name}" doesn't reply (${own.at(-1)?.error})`;
    const list = new ListHistory(own, final, announced, checks);
    return own.flatMap((call) =>
      list
        .anomaliesOf(call)
        .map((kind) => `${kind}: call ${call.id}, ${call.pattern} "${name}" ${call.error ?? ''}`),
    );
  });
  const writes = calls.filter(
    (call) => call.pattern !== 'read' && call.pattern !== 'restart' && isAcknowledged(call),
  );
  return writes.length < Math.min(finals.size, 8)
    ? [...violations, 'idle: almost no write was acknowledged']
    : violations;
}

const isAcknowledged = (call: Call): boolean => call.acknowledgedAt !== undefined;
const endedBefore = (one: Call, other: Call): boolean => (one.acknowledgedAt ?? Infinity) < other.sentAt;

/** The calls of one worker. */
class ListHistory {
  private readonly deletions: readonly Call[];
  private readonly puts: readonly Call[];
  private readonly seen: ReadonlySet<number>;

  constructor(
    calls: readonly Call[],
    private readonly final: readonly number[],
    private readonly announced: ReadonlySet<number>,
    private readonly checks: Checks,
  ) {
    this.deletions = calls.filter(({ pattern }) => pattern === 'remove' || pattern === 'unregister');
    this.puts = calls.filter((call) => PUTS.includes(call.pattern) && isAcknowledged(call));
    this.seen = new Set(calls.flatMap(({ seen = [] }) => seen));
  }

  anomaliesOf(call: Call): string[] {
    const { final, checks } = this;
    const { id, pattern } = call;
    const isPresent = final.includes(id);
    const isMissing = !isPresent && !this.mayBeDeleted(call);
    const isOwed =
      isAcknowledged(call) && !call.isRefused && (PUTS.includes(pattern) || DEFERRED.has(pattern));
    const anomalies = {
      lost: isMissing && (isOwed || this.seen.has(id)),
      // A global timer's cast is sent even if its change is lost.
      announced: isMissing && pattern !== 'timer' && this.announced.has(id),
      doubled: final.indexOf(id) !== final.lastIndexOf(id),
      refused: call.isRefused && (isPresent || this.seen.has(id)),
      // A global timer is a side effect of its handler, which that error doesn't rule out.
      applied:
        call.isInterrupted &&
        pattern !== 'timer' &&
        (isPresent || this.seen.has(id) || this.announced.has(id)),
      // An order belongs to its clerk, which may deliver it to the ledger's successor.
      returned: isPresent && pattern !== 'order' && this.isDeleted(call),
      missing: call.isNotFound && this.existedDuring(call),
      failed:
        checks.noFailures &&
        call.error !== undefined &&
        !(checks.mayInterrupt && call.isInterrupted) &&
        !(checks.mayRestart && call.error.includes('has restarted from its last good state')) &&
        pattern !== 'fail' &&
        !this.overlapsEnding(call),
      stale: this.isStale(call),
      reordered: checks.isOrdered && isPresent && this.puts.includes(call) && this.hasOvertaken(call),
    };
    return Object.entries(anomalies).flatMap(([kind, isFound]) => (isFound ? kind : []));
  }

  /** True if the call's worker may have been unregistered during the call. Its replies are deleted with it. */
  private overlapsEnding(call: Call): boolean {
    // A blocked node learns of an ending only afterward. If the former host crashes, it can't tell whether that worker had the call.
    const isCutOff = call.error?.startsWith('NodeUnavailableError');
    const since = (isCutOff ? call.blockedSince : undefined) ?? call.sentAt;
    const overlaps = (one: Call): boolean =>
      one.sentAt <= call.failedAt! && (one.acknowledgedAt ?? one.failedAt ?? Infinity) >= since;
    return this.deletions.some((one) => one.pattern === 'unregister' && overlaps(one));
  }

  private existedDuring(call: Call): boolean {
    const endings = this.deletions.filter(
      ({ pattern, sentAt }) => pattern === 'unregister' && sentAt <= call.failedAt!,
    );
    return this.puts.some((put) => endedBefore(put, call) && endings.every((one) => endedBefore(one, put)));
  }

  /** A deletion that has failed can still take effect at any time, unless it was interrupted. */
  private mayBeDeleted(call: Call): boolean {
    return this.deletions.some((one) =>
      one.pattern === 'remove' ? one.target === call.id && !one.isInterrupted : !endedBefore(one, call),
    );
  }

  /** True if an acknowledged deletion has removed the entry. Only a later call can bring an unregistered worker back. */
  private isDeleted(call: Call, before?: Call): boolean {
    return this.deletions.some(
      (one) =>
        (before ? endedBefore(one, before) : isAcknowledged(one)) &&
        (one.pattern === 'remove' ? one.target === call.id : endedBefore(call, one)),
    );
  }

  private isStale(read: Call): boolean {
    const { seen } = read;
    if (!seen) return false;
    return this.puts.some((put) =>
      seen.includes(put.id) ? this.isDeleted(put, read) : endedBefore(put, read) && !this.mayBeDeleted(put),
    );
  }

  private hasOvertaken(call: Call): boolean {
    const { final, checks } = this;
    const precedes = (one: Call): boolean =>
      endedBefore(one, call) || (checks.nodeOrder && one.node === call.node && one.id < call.id);
    return this.puts.some((one) => precedes(one) && final.indexOf(one.id) > final.indexOf(call.id));
  }
}
