import { guarded } from './callbacks.js';
import type { ClientOptions, SourceObserver, SwarmClient } from './client.interface.js';
import { Link } from './link.js';
import type { Failure } from './protocol.js';
import { remoteWorker } from './remote-worker.js';
import { Session, type SessionParts } from './session.js';

/**
 * Creates a client for a gateway. It does no I/O until you call or subscribe, so you can create it in a module that
 * also runs during server rendering. Use one client per page.
 */
export function createClient(options: ClientOptions = {}): SwarmClient {
  const clientId = randomId();
  const sessions = new Map<string, Session>();
  const watchers = new Set<SourceObserver<boolean>>();
  let lastId = 0;

  const link: Link = new Link(options, {
    changed() {
      for (const session of sessions.values()) session.reset();
      for (const watcher of [...watchers]) guarded(() => watcher.next(link.isOpen));
    },
    received(id, kind, value) {
      for (const session of sessions.values()) if (session.receive(id, kind, value)) return;
    },
    failed: endSessions,
    hasPendingCall: () => [...sessions.values()].some((session) => session.hasPendingCall),
  });
  const parts: SessionParts = {
    options,
    link,
    clientId,
    nextId: () => ++lastId,
    ended(url) {
      sessions.delete(url);
      if (sessions.size === 0) link.close();
    },
  };

  function sessionOf(url: string): Session {
    const session = sessions.get(url) ?? new Session(parts, url);
    sessions.set(url, session);
    return session;
  }

  function endSessions(failure?: Failure): void {
    // Otherwise, a callback that makes a new request could keep the link in use.
    if (failure) link.close();
    for (const session of [...sessions.values()]) session.end(failure);
  }

  return {
    worker: (url) => remoteWorker(clientId + url, () => sessionOf(url)) as never,
    connected: {
      key: clientId,
      subscribe(observer) {
        watchers.add(observer);
        observer.next(link.isOpen);
        return () => void watchers.delete(observer);
      },
    },
    close: () => endSessions(),
  };
}

function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(12));
  return btoa(String.fromCharCode(...bytes));
}
