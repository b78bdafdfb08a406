// One client's WebSocket, with its flow control. A client that sends too fast, or doesn't read, isn't read from, so TCP
// makes it wait, and the gateway holds at most what one read has delivered.
import { performance } from 'node:perf_hooks';
import type { WebSocket } from 'ws';
import { CloseCode } from '../client/protocol.js';
import type { GatewayMeter } from '../nest/monitoring/gateway-meter.js';
import { type ClientFrame, parseClientFrame } from './client-frames.js';
import { type Flusher, Outbox } from './outbox.js';

export const HEARTBEAT_MS = 15_000;
/** A client that is silent for this many heartbeats is disconnected, which takes 30 to 45 seconds. */
const MAX_SILENT_BEATS = 3;
/** How often to tell a client that waits for its calls that the connection works. Its own pings aren't read then. */
const WAITING_BEAT_MS = 2_000;
/** How long a client has to acknowledge a close. */
const CLOSE_MS = 250;
/** The same for a client that is too slow. If it can read its replies in time, it won't resend their calls. */
const SLOW_CLOSE_MS = 10_000;

export interface SocketParts {
  readonly framesPerSecond: number;
  readonly flusher: Flusher;
  readonly meter: GatewayMeter;
}

export interface SocketListener {
  /** False if the frame has to wait. Call `ClientSocket.read` when that may have changed. */
  isReadyFor(frame: ClientFrame): boolean;
  received(frame: ClientFrame): void;
  /** Called once, when no more frames will be read or sent. `isLost` is false if the client won't return. */
  ended(isLost: boolean): void;
  /** Called when the socket has released its memory. */
  closed(): void;
}

/** A frame of ours, or one of the WebSocket's own, which count toward the rate too. */
type Incoming = ClientFrame | { readonly kind: 'socket'; readonly pingData?: Buffer };

export class ClientSocket {
  readonly outbox: Outbox;
  /** True once no more frames will be read. */
  isEnded = false;
  private readonly inbox: Incoming[] = [];
  /** The number of frames that may be read now. */
  private allowance: number;
  private refilledAt = performance.now();
  private silentBeats = 0;
  private timer: NodeJS.Timeout | undefined;
  private isReading = false;

  constructor(
    private readonly parts: SocketParts,
    private readonly socket: WebSocket,
    private readonly listener: SocketListener,
  ) {
    this.allowance = 2 * parts.framesPerSecond;
    this.outbox = new Outbox(socket, parts.flusher, () => this.overflowed());
    socket.on('message', (bytes: Buffer, isBinary) =>
      this.arrived(isBinary ? undefined : parseClientFrame(bytes.toString())),
    );
    socket.on('ping', (pingData) => this.arrived({ kind: 'socket', pingData }));
    socket.on('pong', () => this.arrived({ kind: 'socket' }));
    // ws reports a frame that is too large or violates the WebSocket protocol, and has sent the matching close code.
    socket.on('error', () => {
      parts.meter.refused('malformed');
      this.close(CloseCode.refused, 'malformed frame');
    });
    socket.on('close', (code) => {
      this.end(code !== CloseCode.done && code !== CloseCode.goingAway);
      clearTimeout(this.timer);
      listener.closed();
    });
  }

  /** The gateway sets the pace, because browsers slow down the timers of hidden tabs. */
  heartbeat(): void {
    if (this.isEnded) return;
    if (++this.silentBeats >= MAX_SILENT_BEATS) return this.socket.terminate();
    this.socket.ping();
    this.outbox.beat();
  }

  close(code: number, reason: string, graceMs = CLOSE_MS): void {
    if (this.socket.readyState === this.socket.CLOSED) return;
    this.outbox.flush();
    this.socket.close(code, reason);
    this.end(true);
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.socket.terminate(), graceMs);
  }

  /** Handles the frames that have arrived, as far as the limits allow. */
  readonly read = (): void => {
    if (this.inbox.length === 0 || this.isReading) return;
    this.isReading = true;
    clearTimeout(this.timer);
    this.refill();
    for (let frame = this.inbox[0]; frame && this.admits(frame); frame = this.inbox[0]) {
      this.inbox.shift();
      this.allowance--;
      this.silentBeats = 0;
      if (frame.kind !== 'socket') this.listener.received(frame);
      else if (frame.pingData) this.outbox.pong(frame.pingData);
    }
    this.isReading = false;
    if (this.inbox.length > 0) this.socket.pause();
    else if (this.socket.isPaused) this.socket.resume();
  };

  private arrived(frame: Incoming | undefined): void {
    // A client that keeps sending while its socket closes must not cost any more time.
    if (this.isEnded) return this.socket.pause();
    if (!frame) {
      this.parts.meter.refused('malformed');
      this.close(CloseCode.refused, 'malformed frame');
    } else if (this.inbox.push(frame) === 1) this.read();
  }

  /** True if the frame can be handled now. Otherwise, arranges for `read` to be called again. */
  private admits(frame: Incoming): boolean {
    if (this.outbox.isBehind) this.outbox.whenCaughtUp(this.read);
    else if (this.allowance < 1)
      this.timer = setTimeout(this.read, ((1 - this.allowance) * 1_000) / this.parts.framesPerSecond);
    else if (frame.kind === 'socket' || this.listener.isReadyFor(frame)) return true;
    else this.timer = setTimeout(() => this.keepWaiting(), WAITING_BEAT_MS);
    return false;
  }

  private keepWaiting(): void {
    this.silentBeats = 0;
    this.outbox.beat();
    this.read();
  }

  private refill(): void {
    const { framesPerSecond } = this.parts;
    const now = performance.now();
    const earned = ((now - this.refilledAt) * framesPerSecond) / 1_000;
    this.allowance = Math.min(2 * framesPerSecond, this.allowance + earned);
    this.refilledAt = now;
  }

  private overflowed(): void {
    if (this.isEnded) return;
    this.parts.meter.refused('slow');
    this.close(CloseCode.tooSlow, 'too many unread bytes', SLOW_CLOSE_MS);
  }

  private end(isLost: boolean): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.inbox.length = 0;
    this.listener.ended(isLost);
  }
}
