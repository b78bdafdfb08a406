// A handler's group call waits for a starting member, whose `onWorkerStart` may be calling that handler's worker. Neither call's
// chain shows this deadlock, but both calls are queued on the handler's node. The call to the member fails, so that both continue.
import { RowStatus } from '../registry/row.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import type { Message } from '../workers/mailbox/message.js';
import { ParkedMessages } from '../messaging/parked-messages.js';
import type { RouterParts } from '../messaging/router.js';

/** The delay of the first check, because the handler may return without awaiting its call. Later ones back off. */
const CHECK_MS = 50;
const CHECK_MAX_MS = 400;
/** When to assume that a member waits for another blocked start, such as its child's. No call chain shows that. */
const SUSPECT_MS = 1_000;

type Parts = Pick<RouterParts, 'self' | 'runtime' | 'index' | 'host'>;

/** Watches the calls of one group call for as long as they're parked. */
export function breakStartDeadlocks(
  parts: Parts,
  parked: ParkedMessages,
  calls: readonly Message[],
  waitedMs = 0,
): void {
  if (!calls[0]) return;
  const { chain, timeoutMs } = calls[0];
  const isStarting = (name: string): boolean => parts.index.get(name)?.status === RowStatus.starting;
  const delayMs = Math.min(CHECK_MS + waitedMs, CHECK_MAX_MS);
  parts.runtime.after(delayMs, () => {
    const waiters = waitersFor(parts, parked, chain);
    const suspectsAll = waitedMs >= Math.min(SUSPECT_MS, timeoutMs / 4) && [...waiters].some(isStarting);
    for (const call of calls)
      if (isParked(call) && isStarting(call.name) && (suspectsAll || waiters.has(call.name)))
        call.reply(
          new NotHandledError(parts.self, 'the member is starting, and may be waiting for the caller'),
        );
    breakStartDeadlocks(parts, parked, calls.filter(isParked), waitedMs + delayMs);
  });
}

/** Returns the callers, and the workers whose calls are queued here for them, directly or through other workers. */
function waitersFor({ host }: Parts, parked: ParkedMessages, callers: readonly string[]): Set<string> {
  const waiters = new Set(callers);
  for (const name of waiters)
    for (const { chain, isAnswered } of [...host.queuedMessages(name), ...parked.of(name)])
      if (!isAnswered) for (const caller of chain) waiters.add(caller);
  return waiters;
}

export function isParked({ keeper }: Message): boolean {
  return keeper instanceof ParkedMessages;
}
