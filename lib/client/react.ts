// React hooks for the client. They subscribe in effects, so they do nothing during server rendering.
import { useCallback, useEffect, useRef, useState } from 'react';
import { reportUncaught } from './callbacks.js';
import type { SwarmClientError } from './client.error.js';
import type { RemoteFeedItem, RemoteSeat, RemoteWorker, Source } from './client.interface.js';
import type { TicketApi } from './ticket.interface.js';

/** The state of a subscription. */
export interface SourceState<T> {
  /** `undefined` until the first item. It keeps its value during a reconnect, and after an error. */
  readonly data: T | undefined;
  readonly error: SwarmClientError | undefined;
  /** True once the worker has been deleted, or the client has been closed. */
  readonly isDone: boolean;
}

const PENDING: SourceState<never> = { data: undefined, error: undefined, isDone: false };

/**
 * Returns the latest item of `worker.live()`, `worker.members()`, or `client.connected`. You can create the source in
 * every render, or pass `undefined` to stay unsubscribed.
 */
export function useLive<T>(source: Source<T> | undefined): SourceState<T> {
  return useReduced<T, T>(source, (_, item) => item);
}

/**
 * Returns a feed's snapshot with its later events applied.
 *
 * @param apply returns the new value without changing the old one, as a reducer does
 */
export function useFeed<Snapshot, Event>(
  source: Source<RemoteFeedItem<Snapshot, Event>> | undefined,
  apply: (value: Snapshot, event: Event) => NoInfer<Snapshot>,
): SourceState<Snapshot> {
  return useReduced(source, (value: Snapshot | undefined, item) =>
    item.type === 'snapshot' ? item.data : apply(value as Snapshot, item.data),
  );
}

/**
 * Enters a worker's presence while the component is mounted, and returns a stable function that updates the member's
 * data. If the seat fails, its error is reported as uncaught.
 */
export function useSeat<A extends TicketApi>(
  worker: RemoteWorker<A>,
  initial: NoInfer<A['presence']['data']>,
): (data: A['presence']['data']) => void {
  const seat = useRef<RemoteSeat<A['presence']['data']> | undefined>(undefined);
  useEffect(() => {
    seat.current = worker.enter(initial);
    void seat.current.ended.then((error) => error && reportUncaught(error));
    return seat.current.leave;
  }, [worker.members().key]);
  return useCallback((data) => seat.current?.update(data), []);
}

function useReduced<Item, T>(
  source: Source<Item> | undefined,
  reduce: (value: T | undefined, item: Item) => T,
): SourceState<T> {
  const key = source?.key;
  const [latest, setLatest] = useState<{ readonly key: typeof key; readonly state: SourceState<T> }>();
  const reducer = useRef(reduce);
  useEffect(() => {
    reducer.current = reduce;
  });
  useEffect(() => {
    let state: SourceState<T> = PENDING;
    const set = (change: Partial<SourceState<T>>): void => {
      state = { ...state, ...change };
      setLatest({ key, state });
    };
    const unsubscribe = source?.subscribe({
      next: (item) => set({ data: reducer.current(state.data, item) }),
      error: (error) => set({ error }),
      complete: () => set({ isDone: true }),
    });
    return () => {
      unsubscribe?.();
      setLatest(undefined);
    };
  }, [key]);
  // The first render with a new source must not show the previous source's data.
  return latest && latest.key === key ? latest.state : PENDING;
}
