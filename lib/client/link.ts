// The client's WebSocket. It reconnects until it's closed, and notices a connection that has gone silent.
import { backoffMs } from './backoff.js';
import type { ClientOptions } from './client.interface.js';
import { fromTagged, MAX_REPLY_DEPTH } from './codec.js';
import { GatewayClock } from './gateway-clock.js';
import { CLIENT_PROTOCOL, CloseCode, type Failure, type Hello, type NoticeKind } from './protocol.js';

interface Emitter {
  addEventListener?(type: string, listener: () => void): void;
  removeEventListener?(type: string, listener: () => void): void;
}

/**
 * Follows the life of the page, if there is one. Returns a function that stops doing so.
 *
 * @param left called when the user leaves the page, and with true before it's frozen, in the cache or in the background
 * @param returned called when the page is shown, or runs again
 * @param doubted called when the connection may have died silently, or may be possible again
 */
function watchPage(left: (isFrozen: boolean) => void, returned: () => void, doubted: () => void): () => void {
  const page = globalThis as Emitter & { document?: Emitter; navigator?: { connection?: Emitter } };
  const listeners = [
    [page, 'pagehide', () => left(false)],
    [page.document, 'freeze', () => left(true)],
    [page, 'pageshow', returned],
    [page.document, 'resume', returned],
    [page, 'online', doubted],
    [page, 'offline', doubted],
    [page.navigator?.connection, 'change', doubted],
    [page.document, 'visibilitychange', doubted],
  ] as const;
  for (const [target, type, listener] of listeners) target?.addEventListener?.(type, listener);
  return () => {
    for (const [target, type, listener] of listeners) target?.removeEventListener?.(type, listener);
  };
}

const HELLO_MS = 10_000;
/** More than two of the gateway's heartbeats. */
const SILENCE_MS = 35_000;
/** A call can't wait for missed heartbeats, so after this much silence, the client pings and waits as long again. */
const PROBE_MS = 4_000;

const CLOSING = 2;

interface Socket {
  readonly readyState?: number;
  addEventListener(type: string, listener: (event: { readonly data: string }) => void): void;
  send(text: string): void;
  close(code: number): void;
}

/** The browser's globals, which other runtimes may lack. */
const browser = globalThis as {
  readonly WebSocket?: ClientOptions['WebSocket'];
  readonly location?: { readonly href: string };
};

export interface LinkListener {
  /** Called when `isOpen` has changed. */
  changed(): void;
  received(id: number, kind: NoticeKind, value: unknown): void;
  /** Called before reconnecting if the user had left the page, and may have logged out elsewhere. */
  returned(): void;
  /** Called before each attempt to reconnect. */
  lost(failure: Failure): void;
  /** Called if reconnecting can't help. */
  failed(failure: Failure): void;
  hasPendingCall(): boolean;
}

export class Link {
  /** The size of the largest frame that the gateway accepts, or 0 while the link isn't open. */
  frameBytes = 0;
  /** Set while the link is open. */
  clock!: GatewayClock;
  private socket: Socket | undefined;
  /** The next attempt to connect, or the next check for silence. `undefined` while the link isn't in use. */
  private timer: ReturnType<typeof setTimeout> | undefined;
  private failures = 0;
  private heardAt = 0;
  private isProbing = false;
  private hasLeft = false;
  private stopWatching: (() => void) | undefined;

  constructor(
    private readonly options: ClientOptions,
    private readonly listener: LinkListener,
  ) {}

  get isOpen(): boolean {
    return this.frameBytes > 0;
  }

  /** True while the socket silently discards frames, before its `close` event. */
  get isClosing(): boolean {
    return this.socket?.readyState === CLOSING;
  }

  /** Starts connecting, unless the link is already in use. */
  open(): void {
    if (this.timer !== undefined) return;
    this.hasLeft = false;
    this.stopWatching = watchPage(
      (isFrozen) => this.pageLeft(isFrozen),
      () => this.pageReturned(),
      () => this.checkNow(),
    );
    this.connect();
  }

  close(): void {
    this.stopWatching?.();
    this.setTimer();
    this.drop(CloseCode.done);
  }

  /** Sends a frame if the link is open. */
  send(frame: string | readonly unknown[]): void {
    if (this.isOpen) this.socket?.send(typeof frame === 'string' ? frame : JSON.stringify(frame));
  }

  /** Resets the backoff. A hello isn't enough for that, because a node that has drained still sends one. */
  markUseful(): void {
    this.failures = 0;
  }

  private pageLeft(isFrozen: boolean): void {
    this.hasLeft = true;
    // The gateway closes the socket a moment later, so the page's own listeners can still send.
    if (!isFrozen && this.isOpen) return this.send(['bye']);
    // Chromium evicts a cached page whose socket gets a frame. The timer fires only if the page keeps running.
    this.setTimer(() => this.pageReturned(), PROBE_MS);
    this.drop(CloseCode.done);
  }

  private pageReturned(): void {
    if (!this.hasLeft) return;
    this.markReturned();
    this.failures = 0;
    this.reconnect();
  }

  private markReturned(): void {
    if (this.hasLeft) this.listener.returned();
    this.hasLeft = false;
  }

  private checkNow(): void {
    if (this.hasLeft) return;
    if (!this.socket) this.connect();
    else if (this.isOpen && !this.isProbing) this.watchSilence(true);
  }

  private connect(): void {
    const { url = '/swarm', WebSocket = browser.WebSocket } = this.options;
    let socket: Socket;
    try {
      if (!WebSocket) throw new TypeError('pass the WebSocket option');
      // React Native's URL class adds a slash to the path.
      const href = /^(?:ws|http)s?:/.test(url) ? url : new URL(url, browser.location?.href).href;
      const query = `${href.includes('?') ? '&' : '?'}protocol=${CLIENT_PROTOCOL}`;
      socket = new WebSocket(href.replace(/^http/, 'ws') + query) as Socket;
    } catch (error) {
      const message = `cannot connect to ${url}: ${(error as Error).message}`;
      return this.listener.failed({ status: 500, code: 'ERR_SWARM_CONFIGURATION', message });
    }
    this.socket = socket;
    this.markReturned();
    const lost = (): void => {
      if (this.socket === socket) this.reconnect();
    };
    socket.addEventListener('error', lost);
    socket.addEventListener('close', lost);
    socket.addEventListener('message', ({ data }) => {
      if (this.socket === socket) this.receive(socket, data);
    });
    this.setTimer(lost, HELLO_MS);
  }

  private receive(socket: Socket, text: string): void {
    this.heardAt = Date.now();
    this.isProbing = false;
    for (const [id, kind, json] of JSON.parse(text) as Array<[number, NoticeKind, unknown]>) {
      // A callback may have closed the client.
      if (this.socket !== socket) return;
      if (kind === 'hello') this.greeted(json as Hello);
      else if (kind === 'time') this.clock.heard(json as number);
      else if (id === 0 && kind === 'error') this.listener.failed(json as Failure);
      else this.listener.received(id, kind, kind === 'patch' ? json : fromTagged(json, MAX_REPLY_DEPTH));
    }
  }

  private greeted({ protocol, frameBytes }: Hello): void {
    if (protocol !== CLIENT_PROTOCOL) {
      const message = `the gateway uses protocol ${protocol} instead of ${CLIENT_PROTOCOL}; reload the page`;
      return this.listener.failed({ status: 426, code: 'ERR_SWARM_PROTOCOL', message });
    }
    this.frameBytes = frameBytes;
    this.clock = new GatewayClock();
    this.watchSilence(false);
    this.listener.changed();
  }

  private watchSilence(probes: boolean): void {
    const startedAt = Date.now();
    this.isProbing = probes;
    if (probes) this.send(['ping']);
    this.setTimer(() => {
      const silenceMs = Date.now() - this.heardAt;
      // After a dialog, notices may be waiting to be read. After sleep, the connection may be gone.
      const wasPaused = Date.now() - startedAt > 2 * PROBE_MS;
      if (this.isProbing || (silenceMs > SILENCE_MS && !wasPaused)) this.reconnect();
      else this.watchSilence(silenceMs > PROBE_MS && (wasPaused || this.listener.hasPendingCall()));
    }, PROBE_MS);
  }

  private reconnect(): void {
    const message = this.isOpen ? 'the connection was lost' : 'cannot reach the gateway';
    this.listener.lost({ status: 503, code: 'ERR_SWARM_NODE_UNAVAILABLE', message });
    this.setTimer(() => this.connect(), backoffMs(this.failures++));
    this.drop(CloseCode.reconnecting);
  }

  private drop(code: number): void {
    const { socket, isOpen } = this;
    this.socket = undefined;
    this.frameBytes = 0;
    socket?.close(code);
    if (isOpen) this.listener.changed();
  }

  private setTimer(callback?: () => void, ms?: number): void {
    clearTimeout(this.timer);
    this.timer = callback && setTimeout(callback, ms);
  }
}
