// Reads from the store until it replies. Each attempt is sent after the call, so its result is never older than the call.
import type { StoreConnection } from '../connection/store-connection.js';

/**
 * Resolves to the result of the first successful `read`, or to `skipped` if that's no longer wanted.
 *
 * @param isWanted called after each failed attempt
 */
export async function retriedRead<R>(
  storeConnection: Pick<StoreConnection, 'backOff'>,
  read: () => Promise<R>,
  isWanted: () => boolean,
): Promise<R | 'skipped'> {
  for (let failures = 0; ; failures++) {
    try {
      return await read();
    } catch {
      // `StoreConnection` reports the outage.
      if (!isWanted()) return 'skipped';
      await storeConnection.backOff(failures);
    }
  }
}
