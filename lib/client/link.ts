// The client's WebSocket. It reconnects until it's closed, and notices a connection that has gone silent.
import { backoffMs } from './backoff.js';
import type { ClientOptions } from './client.interface.js';
import { fromTagged, MAX_REPLY_DEPTH } from './codec.js';
import { CLIENT_PROTOCOL, CloseCode, type Failure, type Hello, type NoticeKind } from './protocol.js';

const HELLO_MS = 10_000;
/** More than two of the gateway's heartbeats. */
const SILENCE_MS = 35_000;
/** A call can't wait for missed heartbeats, so after this much silence, the client pings and waits as long again. */
const PROBE_MS = 4_000;

interface Socket {
  addEventListener(type: string, listener: (event: { readonly data: string }) => void): void;
  send(text: string): void;
  close(code: number): void;
}

/** The browser's globals, which other runtimes may lack. */
const browser = globalThis as {
  readonly WebSocket?: ClientOptions['WebSocket'];
  readonly location?: { readonly href: string };
  addEventListener?(type: string, listener: () => void): void;
  removeEventListener?(type: string, listener: () => void): void;
};

export interface LinkListener {
  /** Called when `isOpen` has changed. */
  changed(): void;
  received(id: number, kind: NoticeKind, value: unknown): void;
  /** Called if reconnecting can't help. */
  failed(failure: Failure): void;
  hasPendingCall(): boolean;
}

export class Link {
  /** The size of the largest frame that the gateway accepts, or 0 while the link isn't open. */
  frameBytes = 0;
  private socket: Socket | undefined;
  /** The next attempt to connect, or the next check for silence. `undefined` while the link isn't in use. */
  private timer: ReturnType<typeof setTimeout> | undefined;
  private failures = 0;
  private heardAt = 0;
  private isProbing = false;
  /** The gateway's clock, minus each of this computer's clocks, when it was last heard. */
  private wallOffset = 0;
  private monotonicOffset = 0;

  constructor(
    private readonly options: ClientOptions,
    private readonly listener: LinkListener,
  ) {}

  get isOpen(): boolean {
    return this.frameBytes > 0;
  }

  /**
   * The time on the gateway's clock, which is at least this late. A wall clock can be set back, and a monotonic one can
   * stop during sleep, so the later one counts.
   */
  get time(): number {
    return Math.round(Math.max(Date.now() + this.wallOffset, performance.now() + this.monotonicOffset));
  }

  /** Starts connecting, unless the link is already in use. */
  open(): void {
    if (this.timer !== undefined) return;
    browser.addEventListener?.('online', this.skipBackoff);
    this.connect();
  }

  close(): void {
    browser.removeEventListener?.('online', this.skipBackoff);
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

  private readonly skipBackoff = (): void => {
    if (!this.socket) this.connect();
  };

  private connect(): void {
    const { url = '/swarm', WebSocket = browser.WebSocket } = this.options;
    let socket: Socket;
    try {
      if (!WebSocket) throw new TypeError('pass the WebSocket option');
      socket = new WebSocket(new URL(url, browser.location?.href).href.replace(/^http/, 'ws')) as Socket;
    } catch (error) {
      const message = `cannot connect to ${url}: ${(error as Error).message}`;
      return this.listener.failed({ status: 500, code: 'ERR_SWARM_CONFIGURATION', message });
    }
    this.socket = socket;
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
      else if (kind === 'time') this.setTime(json as number);
      else this.listener.received(id, kind, fromTagged(json, MAX_REPLY_DEPTH));
    }
  }

  private greeted({ protocol, frameBytes }: Hello): void {
    if (protocol !== CLIENT_PROTOCOL) {
      const message = `the gateway uses protocol ${protocol} instead of ${CLIENT_PROTOCOL}; reload the page`;
      return this.listener.failed({ status: 426, code: 'ERR_SWARM_PROTOCOL', message });
    }
    this.frameBytes = frameBytes;
    this.setTime(0);
    this.checkSilence();
    this.listener.changed();
  }

  private setTime(time: number): void {
    this.wallOffset = time - Date.now();
    this.monotonicOffset = time - performance.now();
  }

  private checkSilence(): void {
    const silenceMs = Date.now() - this.heardAt;
    if (this.isProbing || silenceMs > SILENCE_MS) return this.reconnect();
    this.isProbing = silenceMs > PROBE_MS && this.listener.hasPendingCall();
    if (this.isProbing) this.send(['ping']);
    this.setTimer(() => this.checkSilence(), PROBE_MS);
  }

  private reconnect(): void {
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
