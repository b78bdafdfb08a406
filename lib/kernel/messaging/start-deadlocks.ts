// A handler's group call waits for a starting member, whose `onWorkerStart` may be calling that handler's worker. Neither call's
// chain shows this deadlock, but both calls are queued on the handler's node. The member's call fails, so that its start continues.
import { NotHandledError } from '../workers/api/not-handled.error.js';
import type { Message } from '../workers/mailbox/message.js';
import { ParkedMessages } from './parked-messages.js';
import type { RouterParts } from './router.js';

/** The interval between checks. The first one waits too, because the handler may return without awaiting its call. */
const CHECK_MS = 50;

type Parts = Pick<RouterParts, 'self' | 'runtime' | 'index' | 'host'>;

/** Watches the calls of one group call for as long as they're parked. */
export function breakStartDeadlocks(parts: Parts, calls: readonly Message[]): void {
  if (calls.length === 0) return;
  parts.runtime.after(CHECK_MS, () => {
    const waiters = waitersFor(parts, calls[0]!.chain);
    for (const call of calls.filter(isParked))
      if (waiters.has(call.name) && !parts.index.lookup(call.name))
        call.reply(new NotHandledError(parts.self, `"${call.name}" is starting, and waits for the caller`));
    breakStartDeadlocks(parts, calls.filter(isParked));
  });
}

/** Returns the workers whose calls are queued behind these workers' handlers, directly or through other local workers. */
function waitersFor({ host }: Parts, callers: readonly string[]): Set<string> {
  const waiters = new Set(callers);
  for (const name of waiters)
    for (const { chain, isAnswered } of host.blockedMessages(name))
      if (!isAnswered) for (const caller of chain) waiters.add(caller);
  return waiters;
}

export function isParked({ keeper }: Message): boolean {
  return keeper instanceof ParkedMessages;
}
