import { firstValueFrom, type Observable, Subject } from 'rxjs';
import { itemAt } from './items.js';
import { sharedNow, timeFor } from './load.js';

/**
 * Returns the operations that measure a fan-out. The feed and its baseline share them, so that their
 * subscribers do the same work.
 *
 * @param source returns the Observable for one subscriber, which starts with a snapshot
 * @param publish publishes one event
 */
export function fanOutOperations(
  source: () => Observable<{ readonly type: string }>,
  publish: (event: string) => Promise<unknown>,
) {
  /** Emits the `sharedNow()` time whenever `missing` reaches zero. */
  const completions = new Subject<number>();
  let completed = Promise.resolve(0);
  let subscribers = 0;
  let missing = 0;

  const subscribe = (): Promise<void> =>
    new Promise((resolve, reject) => {
      let hasSnapshot = false;
      const fail = (error: unknown): void => {
        reject(error);
        completions.error(error);
      };
      source().subscribe({
        next: ({ type }) => {
          if (type === 'event') {
            if (--missing === 0) completions.next(sharedNow());
          } else if (hasSnapshot) {
            fail(new Error('a subscriber received a new snapshot instead of events'));
          } else {
            hasSnapshot = true;
            subscribers++;
            resolve();
          }
        },
        error: fail,
      });
    });

  return {
    /** Resolves once `count` new subscribers have their snapshots. */
    subscribe: (count: number, width: number) => timeFor(count, width, subscribe),
    /** Resets the count, before `events` events are published. */
    expectEvents: (events: number) => {
      missing = events * subscribers;
      completed = firstValueFrom(completions);
    },
    /** Publishes events, and returns the `sharedNow()` time at which the first was sent. */
    publishEvents: async (events: number, width: number) => {
      const began = sharedNow();
      await timeFor(events, width, (index) => publish(itemAt(index)));
      return began;
    },
    /** Resolves to the `sharedNow()` time at which this process's last subscriber received the last event. */
    lastEvent: () => completed,
  };
}
