import { guarded } from './callbacks.js';
import type { ClientOptions, SwarmClient, ClientStatus, ObservableSource } from './client.interface.js';
import { Congestion } from './congestion.js';
import { Link } from './link.js';
import { type Failure, NOT_SENT } from './protocol.js';
import { remoteWorker } from './remote-worker.js';
import { Session, type SessionParts } from './session.js';
import { type Restarts, variable } from './source.js';
import { SwarmClientError } from './client.error.js';

/** How long a failure is reported while the client is connected. */
const ERROR_MS = 10_000;

/**
 * Returns `client.status`, and the function to call when its state may have changed, or with a failure. `null` clears
 * the last failure.
 *
 * @param isConnected returns `undefined` if the client isn't in use
 */
function trackStatus(
  key: string,
  isConnected: () => boolean | undefined,
): [ObservableSource<ClientStatus>, (failure?: Failure | null) => void] {
  let last: ClientStatus = { state: 'idle', error: undefined };
  let timer: ReturnType<typeof setTimeout> | undefined;
  const [source, set] = variable(key, last);

  function update(failure: Failure | null | undefined): void {
    const connected = isConnected();
    const waiting = last.state === 'idle' || last.state === 'connecting' ? 'connecting' : 'reconnecting';
    const state = connected ? 'connected' : connected === false ? waiting : 'idle';
    let error = failure === null || (connected && state !== last.state) ? undefined : last.error;
    if (failure || !connected) clearTimeout(timer);
    if (failure && connected) timer = setTimeout(() => update(null), ERROR_MS);
    // Hundreds of casts a second can fail in the same way.
    if (failure && failure.message !== error?.message) error = new SwarmClientError(failure);
    if (state !== last.state || error !== last.error) set((last = { state, error }));
  }

  // The client may be in the middle of a change, or the page in the middle of rendering.
  return [source, (failure) => queueMicrotask(() => update(failure))];
}

/** Numbers the clients for their sources' keys. Some runtimes have no random values while a module loads. */
let clients = 0;

/**
 * Creates a client for a gateway. It does no I/O until you call or subscribe, so you can create it in a module that
 * also runs during server rendering. Use one client per page.
 */
export function createClient(options: ClientOptions = {}): SwarmClient {
  const key = `${++clients}:`;
  const sessions = new Map<string, Session>();
  const restarts: Restarts = { listeners: new Set(), changes: 0 };
  const [connected, setConnected] = variable(key, false);
  const [status, report] = trackStatus(`${key}status`, () =>
    sessions.size > 0 ? link.isOpen && !all().some((session) => session.isStalled) : undefined,
  );
  let clientId: string | undefined;
  let lastId = 0;
  /** The last ID before idle sessions were closed to make room. */
  let madeRoomAt = 0;
  /** The sessions that `close()` has just ended, while the hooks subscribe again. */
  let closed: Map<string, Session> | undefined;
  let isUnusedSinceClose = false;

  const all = (): Session[] => [...sessions.values()];
  const link: Link = new Link(options, {
    changed() {
      for (const session of sessions.values()) session.reset();
      report();
      setConnected(link.isOpen);
    },
    received(id, kind, value) {
      for (const session of sessions.values()) if (session.receive(id, kind, value)) return;
      // A cast has no callback for its error.
      if (kind !== 'error') return;
      if ((value as Failure).code === NOT_SENT.code) parts.congestion.castWasLate();
      report(value as Failure);
    },
    returned() {
      for (const session of sessions.values()) session.ticket = undefined;
    },
    lost: report,
    failed(failure) {
      // Otherwise, a callback that makes a new request could keep the link in use.
      link.close();
      for (const session of all()) session.end(failure);
    },
    hasPendingCall: () => all().some((session) => session.hasPendingCall),
  });
  const parts: SessionParts = {
    options,
    link,
    congestion: new Congestion(),
    clientId: () => (clientId ??= randomId()),
    nextId: () => ++lastId,
    report,
    makeRoom(refused) {
      for (const session of all())
        if (session.isIdle) {
          session.end();
          madeRoomAt = lastId;
        }
      return refused <= madeRoomAt;
    },
    authorized() {
      if (!isUnusedSinceClose) return;
      isUnusedSinceClose = false;
      for (const session of all()) session.formerSubject = undefined;
      restartHooks(false);
    },
    userChanged: () => void restarts.changes++,
    ended(url) {
      sessions.delete(url);
      if (sessions.size === 0) link.close();
    },
  };

  function sessionOf(url: string): Session {
    if (!sessions.has(url)) {
      sessions.set(url, new Session(parts, url));
      report();
    }
    const session = sessions.get(url)!;
    const former = closed?.get(url);
    session.formerSubject = former?.subject ?? former?.formerSubject ?? (former?.isFetching ? '' : undefined);
    return session;
  }

  function restartHooks(isClose: boolean): void {
    for (const listener of [...restarts.listeners]) guarded(() => listener(isClose));
  }

  return {
    worker: (url) => remoteWorker(key + url, () => sessionOf(url), restarts) as never,
    connected,
    status,
    close() {
      const ended = new Map(sessions);
      for (const session of ended.values()) session.end();
      report(null);
      closed = ended;
      restarts.changes++;
      restartHooks(true);
      closed = undefined;
      isUnusedSinceClose = true;
    },
  };
}

/** The ID only has to differ from those of the same user's other clients, so it doesn't need `crypto`, which React Native lacks. */
function randomId(): string {
  const bytes = new Uint8Array(12).map(() => Math.random() * 256);
  globalThis.crypto?.getRandomValues?.(bytes);
  return Array.from(bytes, (byte) => (256 + byte).toString(16).slice(1)).join('');
}
