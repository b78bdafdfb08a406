// Checks a history. Each worker is an append-only list, and each reply identifies one version of it. The final
// list fixes the order of all versions, so no search is needed: a reply is either a prefix of that list, or
// proof that something was lost.
import { EMPTY, type Version, withItem } from '../../../e2e/apps/history/version.js';
import type { Call, History } from './history.js';

/**
 * - `lost-write`: an acknowledged item isn't in the final list at the position that a caller was told.
 * - `lost-read`: a read saw a version that was later undone.
 * - `doubled`: an item is in the final list more than once.
 * - `phantom`: an item is in the final list, although it was never sent, or its error says that it wasn't handled.
 * - `reordered`: a write is ahead of a version that had been seen before the write started.
 * - `stale-read`: a read lacks a change that had been seen before the read started.
 */
export type AnomalyKind = 'lost-write' | 'lost-read' | 'doubled' | 'phantom' | 'reordered' | 'stale-read';

export interface Anomaly {
  readonly kind: AnomalyKind;
  readonly name: string;
  readonly detail: string;
  /** The call that shows the anomaly, if there is one. */
  readonly call?: Call;
}

/**
 * What a configuration promises.
 *
 * - `linearizable`: no anomalies.
 * - `durable`: reads may be stale, but nothing is lost.
 * - `losses are reported`: reads may be stale, and a change may be lost if `state-lost` is emitted for its worker.
 */
export type Guarantee = 'linearizable' | 'durable' | 'losses are reported';

/** These errors promise that the message wasn't handled. */
const NOT_HANDLED = new Set([
  'ERR_SWARM_SHUTTING_DOWN',
  'ERR_SWARM_MAILBOX_FULL',
  'ERR_SWARM_LINK_OVERLOADED',
]);

type Replied = Call & { readonly reply: Version };

/** Returns the anomalies that the guarantee rules out. */
export function violationsOf(history: History, guarantee: Guarantee): Anomaly[] {
  const isReported = ({ kind, name, call }: Anomaly): boolean =>
    (kind === 'lost-write' || kind === 'lost-read') &&
    history.losses.some((loss) => loss.name === name && loss.at > call!.start);
  return anomaliesOf(history).filter((anomaly) => {
    if (anomaly.kind === 'stale-read') return guarantee === 'linearizable';
    return guarantee !== 'losses are reported' || !isReported(anomaly);
  });
}

/**
 * Returns every anomaly in a history.
 *
 * @throws Error if a worker that was called has no final list
 */
export function anomaliesOf({ calls, finals }: History): Anomaly[] {
  return [...grouped(calls, ({ name }) => name)].flatMap(([name, own]) => {
    const items = finals[name];
    if (!items) throw new Error(`the history has no final list for "${name}"`);
    return Array.from(anomaliesOfWorker(name, own, items));
  });
}

function* anomaliesOfWorker(
  name: string,
  calls: readonly Call[],
  items: readonly number[],
): Iterable<Anomaly> {
  const versions = [EMPTY];
  for (const item of items) versions.push(withItem(versions.at(-1)!, item));
  const survives = ({ item, reply: { length, hash } }: Replied): boolean =>
    versions[length]?.hash === hash && (item === undefined || items[length - 1] === item);
  const replied = calls.filter((call): call is Replied => call.reply !== undefined);
  for (const call of replied) if (!survives(call)) yield lost(call, items);
  yield* surplusItems(name, calls, items);
  yield* outdatedReplies(calls, replied.filter(survives));
}

function lost(call: Replied, items: readonly number[]): Anomaly {
  const { name, item, reply } = call;
  if (item === undefined)
    return {
      kind: 'lost-read',
      name,
      call,
      detail: `the ${reply.length} items that were read didn't survive`,
    };
  const position = items.indexOf(item) + 1;
  const fate =
    position === 0 ? 'is missing' : position === reply.length ? 'follows other items' : `is at ${position}`;
  return {
    kind: 'lost-write',
    name,
    call,
    detail: `item ${item} was acknowledged at ${reply.length}, but ${fate}`,
  };
}

function* surplusItems(name: string, calls: readonly Call[], items: readonly number[]): Iterable<Anomaly> {
  const writes = grouped(calls, ({ item }) => item);
  for (const [item, { length: count }] of grouped(items, (one) => one)) {
    const attempts = writes.get(item) ?? [];
    const evidence = { name, ...(attempts[0] && { call: attempts[0] }) };
    if (count > 1) yield { kind: 'doubled', ...evidence, detail: `item ${item} was appended ${count} times` };
    if (attempts.every(({ error = '' }) => NOT_HANDLED.has(error)))
      yield {
        kind: 'phantom',
        ...evidence,
        detail: `item ${item} was appended, but no call can have done that`,
      };
  }
}

/** Checks the real-time order: a call must see every version that any caller had received before it started. */
function* outdatedReplies(calls: readonly Call[], survivors: readonly Replied[]): Iterable<Anomaly> {
  // The repeat of a key returns the reply of an earlier attempt, so it counts from the first one.
  const attempts = grouped(calls, ({ key }) => key);
  const startOf = ({ key, start }: Call): number =>
    key === undefined ? start : Math.min(...attempts.get(key)!.map((attempt) => attempt.start));
  const byEnd = survivors.toSorted((one, other) => one.end - other.end);
  let ended = 0;
  let seen = 0;
  for (const call of survivors.toSorted((one, other) => startOf(one) - startOf(other))) {
    const { name, item, reply } = call;
    while (byEnd[ended]!.end < startOf(call)) seen = Math.max(seen, byEnd[ended++]!.reply.length);
    const found = item === undefined ? reply.length : reply.length - 1;
    if (found >= seen) continue;
    const kind = item === undefined ? 'stale-read' : 'reordered';
    yield { kind, name, call, detail: `the call found ${found} items after another had seen ${seen}` };
  }
}

export function grouped<T, K>(values: Iterable<T>, keyOf: (value: T) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const value of values) {
    const key = keyOf(value);
    if (!groups.get(key)?.push(value)) groups.set(key, [value]);
  }
  return groups;
}
