// Measures how long a worker's messages have waited, for the metrics and the findings.
import type { Mailbox } from './mailbox.js';

/** The threshold of the `SwarmWorkerStuck` alert. It's below `callTimeoutMs`, because a call that times out leaves the mailbox. */
const DELAYED_AFTER_MS = 3_000;

interface MailboxHolder {
  readonly mailbox: Mailbox;
  readonly readers: { readonly reads: { readonly mailbox: Mailbox } } | undefined;
}

/** Describes a worker whose oldest message has waited too long. */
export interface MailboxDelay {
  /** The number of queued messages. */
  readonly waiting: number;
  readonly waitedMs: number;
  /** See `Mailbox.awaitedHandler`. Absent if the messages wait for something else, such as a start or a save. */
  readonly handler?: string;
}

export type DelayedWorker = MailboxDelay & { readonly name: string; readonly type: string };

/** Returns how long the worker's oldest message has waited, or `-Infinity` if it has none. */
export function mailboxAgeOf({ mailbox, readers }: MailboxHolder, now: number): number {
  return now - Math.min(mailbox.oldestSince, readers?.reads.mailbox.oldestSince ?? Infinity);
}

/** Returns `undefined` unless a message has waited too long. */
export function mailboxDelayOf(worker: MailboxHolder, now: number): MailboxDelay | undefined {
  const age = mailboxAgeOf(worker, now);
  if (age <= DELAYED_AFTER_MS) return undefined;
  const reads = worker.readers?.reads.mailbox;
  const handler = worker.mailbox.awaitedHandler ?? reads?.awaitedHandler;
  const waiting = worker.mailbox.size + (reads?.size ?? 0);
  return { waiting, waitedMs: Math.round(age), ...(handler !== undefined && { handler }) };
}
