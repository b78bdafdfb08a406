// React hooks for the client. They subscribe in effects, so they do nothing during server rendering.
import { useCallback, useEffect, useRef, useState } from 'react';
import { reportUncaught } from './callbacks.js';
import type { SwarmClientError } from './client.error.js';
import type {
  ClientStatus,
  RemoteFeedItem,
  RemoteSeat,
  RemoteWorker,
  Source,
  SwarmClient,
} from './client.interface.js';
import { USER_CHANGED } from './protocol.js';
import type { RestartableSource } from './source.js';
import type { TicketApi } from './ticket.interface.js';

/** The state of a subscription. */
export interface SourceState<T> {
  /** `undefined` until the first item. It keeps its value during a reconnect, and after an error, but not after `client.close()`. */
  readonly data: T | undefined;
  readonly error: SwarmClientError | undefined;
  /** True once the worker has been deleted, or if the client has been closed and has no other user yet. */
  readonly isDone: boolean;
}

const PENDING: SourceState<never> = { data: undefined, error: undefined, isDone: false };
const IDLE: ClientStatus = { state: 'idle', error: undefined };

/** Returns the state of the client's connection, and its last error. */
export function useStatus(client: SwarmClient): ClientStatus {
  return useLive(client.status).data ?? IDLE;
}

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
 *
 * The seat ends when the user changes, because its data is the previous user's. It enters again at the next update or
 * mount, so give the component the user's ID as its `key`.
 */
export function useSeat<A extends TicketApi>(
  worker: RemoteWorker<A>,
  initial: NoInfer<A['presence']['data']>,
): (data: A['presence']['data']) => void {
  type Data = A['presence']['data'];
  const members: RestartableSource<unknown> = worker.members();
  // A child's effect runs before this hook's, so its update has to wait for the seat.
  const rendered = useRef({ members, initial });
  const updated = useRef<{ readonly key: string; readonly data: Data } | undefined>(undefined);
  const send = useRef<((data: Data) => void) | undefined>(undefined);
  rendered.current = { members, initial };
  useEffect(
    () =>
      acrossLogins(members, (isRestart, ended) => {
        let seat: RemoteSeat<Data> | undefined;
        const enter = (data: Data): void => {
          seat = worker.enter(data);
          void seat.ended.then((error) => {
            if (error?.code === USER_CHANGED.code) return void (seat = undefined);
            ended();
            // After a logout, the route is expected to refuse.
            if (error && !(isRestart && error.code === 'ERR_SWARM_NO_TICKET')) reportUncaught(error);
          });
        };
        if (isRestart || updated.current?.key !== loginKeyOf(members)) updated.current = undefined;
        if (!isRestart) enter(updated.current ? updated.current.data : rendered.current.initial);
        send.current = (data) => (seat ? seat.update(data) : enter(data));
        return () => {
          send.current = undefined;
          seat?.leave();
        };
      }),
    [members.key],
  );
  return useCallback((data) => {
    send.current?.(data);
    updated.current = { key: loginKeyOf(rendered.current.members), data };
  }, []);
}

/** Returns a key that also changes with the user. */
function loginKeyOf(source: RestartableSource<unknown>): string {
  return `${source['~restarts']?.changes} ${source.key}`;
}

/** Runs an effect, and runs it again after `client.close()`. If that run ends, the next login gets another one. */
function acrossLogins(
  source: RestartableSource<unknown>,
  start: (isRestart: boolean, ended: () => void) => () => void,
): () => void {
  let run = { hasEnded: false };
  let stop = start(false, () => {});
  const restart = (isClose: boolean): void => {
    if (!isClose && !run.hasEnded) return;
    const own = { hasEnded: false };
    run = own;
    stop();
    stop = start(true, () => (own.hasEnded = true));
  };
  source['~restarts']?.listeners.add(restart);
  return () => {
    source['~restarts']?.listeners.delete(restart);
    stop();
  };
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
    if (!source) return undefined;
    return acrossLogins(source, (isRestart, ended) => {
      let state: SourceState<T> = PENDING;
      const set = (change: Partial<SourceState<T>>): void => {
        state = { ...state, ...change };
        setLatest({ key, state });
      };
      const end = (change: Partial<SourceState<T>>): void => {
        ended();
        set(change);
      };
      if (isRestart) set({ isDone: true });
      const unsubscribe = source.subscribe({
        next: (item) => set({ data: reducer.current(state.data, item), isDone: false }),
        error: (error) => end({ error }),
        complete: () => end({ isDone: true }),
      });
      return () => {
        unsubscribe();
        setLatest(undefined);
      };
    });
  }, [key]);
  // The first render with a new source must not show the previous source's data.
  return latest && latest.key === key ? latest.state : PENDING;
}
