/** A name's list, as a reply showed it. A name without a worker has an empty list. */
export interface List {
  /** Identifies the incarnation. A worker draws it at random when it appends its first item. */
  readonly incarnation: string | undefined;
  readonly items: readonly number[];
}

export const NO_LIST: List = { incarnation: undefined, items: [] };

/**
 * - `read` changes nothing.
 * - `append` appends its item.
 * - `unregister` ends the worker. If it finds none, it has read an empty list.
 * - `stop` appends its item, if it has one, replies with the list, and ends the worker, all in one step.
 * - `stopLater` appends its item, and sets a reminder that ends the incarnation with that item.
 * - `startTask` appends its item, and starts a task that appends the negated item to the same incarnation.
 */
export type OperationKind = 'read' | 'append' | 'unregister' | 'stop' | 'stopLater' | 'startTask';

/** One call as its client saw it, however often the swarm retried it. Times are milliseconds on one clock. */
export interface ListOperation {
  readonly name: string;
  readonly kind: OperationKind;
  /** A positive number. Only calls with the same idempotency key share an item. */
  readonly item?: number | undefined;
  /** The node that the client sent the call to. */
  readonly node: string;
  readonly start: number;
  /** `Infinity` if the call never ended. */
  readonly end: number;
  /** The list, or the result of `unregister`. Without a reply, the call may take effect at any later time, or never. */
  readonly reply?: List | boolean | undefined;
  readonly error?: string | undefined;
  /** True if the error says that the call wasn't handled. */
  readonly isRejected?: boolean | undefined;
  /** True for a read at rest. It's never stale, and reminders and tasks have had enough time. */
  readonly isFinal?: boolean | undefined;
}

/** Describes an operation for a report. */
export function describeOperation({ kind, item, node, start, end, reply, error }: ListOperation): string {
  const result = typeof reply === 'object' ? describeList(reply) : (reply ?? error ?? 'no reply');
  return `${kind}(${item ?? ''}) through ${node} at ${start.toFixed(0)}-${end.toFixed(0)} -> ${result}`;
}

export function describeList({ incarnation, items }: List): string {
  const shown =
    items.length > 8 ? [...items.slice(0, 2), `${items.length - 6} more`, ...items.slice(-4)] : items;
  return `${incarnation ?? ''}[${shown.join(', ')}]`;
}
