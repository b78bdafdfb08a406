// A handler's group call waits for a starting member, whose `onWorkerStart` may be calling that handler's worker. Neither call's
// chain shows this deadlock, but both calls are queued on the handler's node. The member's call fails, so that its start continues.
import { RowStatus } from '../registry/row.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import type { Message } from '../workers/mailbox/message.js';
import { ParkedMessages } from './parked-messages.js';
import type { RouterParts } from './router.js';

/** The interval between checks. The first one waits too, because the handler may return without awaiting its call. */
const CHECK_MS = 50;

type Parts = Pick<RouterParts, 'self' | 'runtime' | 'index' | 'host'>;

/** Watches the calls of one group call for as long as they're parked. */
export function breakStartDeadlocks(parts: Parts, parked: ParkedMessages, calls: readonly Message[]): void {
  if (calls.length === 0) return;
  const isStarting = (name: string): boolean => parts.index.get(name)?.status === RowStatus.starting;
  parts.runtime.after(CHECK_MS, () => {
    // A chain doesn't show who waits for a start, such as a parent that has registered the worker. Any starting member could.
    if (waitersFor(parts, parked, calls[0]!.chain).some(isStarting)) {
      const error = new NotHandledError(
        parts.self,
        'the member is starting, and may be waiting for the caller',
      );
      for (const call of calls) if (isParked(call) && isStarting(call.name)) call.reply(error);
    }
    breakStartDeadlocks(parts, parked, calls.filter(isParked));
  });
}

/** Returns the callers, and the workers whose calls are queued here for them, directly or through other workers. */
function waitersFor({ host }: Parts, parked: ParkedMessages, callers: readonly string[]): string[] {
  const waiters = new Set(callers);
  for (const name of waiters)
    for (const { chain, isAnswered } of [...host.queuedMessages(name), ...parked.of(name)])
      if (!isAnswered) for (const caller of chain) waiters.add(caller);
  return [...waiters];
}

export function isParked({ keeper }: Message): boolean {
  return keeper instanceof ParkedMessages;
}
