// One client's WebSocket, with its flow control. A client that sends too fast, or doesn't read, isn't read from, so TCP
// makes it wait, and the gateway holds at most what one read has delivered, unless it has to read ahead.
import type { WebSocket } from 'ws';
import { CloseCode } from '../client/protocol.js';
import type { GatewayMeter } from '../nest/monitoring/gateway-meter.js';
import { type ClientFrame, parseClientFrame } from './client-frames.js';
import type { Limits } from './gateway-options.js';
import { SendQueue, type SendQueueParts } from './send-queue.js';
import { Pacer } from './pacer.js';
import { RateLimit } from './rate-limit.js';

export const HEARTBEAT_MS = 15_000;
/** A client that is silent for this many heartbeats is disconnected, which takes 30 to 45 seconds. */
const MAX_SILENT_BEATS = 3;
/** How often to tell a client that waits for its calls that the connection works. Its own pings aren't read then. */
const WAITING_BEAT_MS = 2_000;
/** How long a client has to acknowledge a close. */
const CLOSE_MS = 250;
/** The same for a client that is too slow. If it can read its replies in time, it won't resend their calls. */
const SLOW_CLOSE_MS = 10_000;
/** The most that is skipped to find the client's close frame. A client that keeps sending must not cost any more time. */
const MAX_SKIPPED_BYTES = 16 * 1024;
/** How long a page that is being left can still send, because its own `pagehide` listeners may run after the client's. */
const BYE_MS = 500;
/** The most that is read ahead for a pong or after a pause, and the least that a frame counts toward that. */
const READ_AHEAD_BYTES = 4 * 1024 * 1024;
const MIN_FRAME_BYTES = 256;
/** The share of a frame that a small cast or update costs. They come at a screen's rate, and must not hold up the rest. */
const MIN_COSTS: Partial<Record<Incoming['kind'], number>> = { cast: 1 / 32, update: 1 / 8 };

export interface SocketParts extends SendQueueParts {
  readonly limits: Limits;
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
  readonly sendQueue: SendQueue;
  /** True once no more frames will be read. */
  isEnded = false;
  private readonly received: Array<readonly [frame: Incoming, bytes: number]> = [];
  private receivedBytes = 0;
  private skippedBytes = 0;
  private readonly rate: RateLimit;
  /** Set once the page has said that its user is leaving. */
  private byeTimer: NodeJS.Timeout | undefined;
  private silentBeats = 0;
  private timer: NodeJS.Timeout | undefined;
  private isReading = false;

  constructor(
    private readonly parts: SocketParts,
    private readonly socket: WebSocket,
    private readonly listener: SocketListener,
  ) {
    this.rate = new RateLimit(parts.limits.framesPerSecond);
    const pacer = new Pacer((payload) => {
      socket.ping(payload);
      this.throttle();
    });
    this.sendQueue = new SendQueue(socket, parts, pacer, () => this.overflowed());
    socket.on('message', (bytes: Buffer, isBinary) =>
      this.arrived(isBinary ? undefined : parseClientFrame(bytes.toString()), bytes.length),
    );
    socket.on('ping', (pingData) => this.arrived({ kind: 'socket', pingData }));
    socket.on('pong', (payload) => {
      if (pacer.ponged(payload.toString())) this.silentBeats = 0;
      else this.arrived({ kind: 'socket' });
    });
    // ws reports a frame that is too large or violates the WebSocket protocol, and has sent the matching close code.
    socket.on('error', () => {
      parts.meter.refused('malformed');
      this.close(CloseCode.refused, 'malformed frame');
    });
    socket.on('close', (code) => this.closed(code !== CloseCode.done));
  }

  /** The gateway sets the pace, because browsers slow down the timers of hidden tabs. */
  heartbeat(): void {
    if (this.isEnded) return;
    if (++this.silentBeats >= MAX_SILENT_BEATS) return this.socket.terminate();
    this.sendQueue.pacer.ping();
    this.sendQueue.beat();
  }

  /** Closes the connection for good. A page in the back/forward cache would keep answering pings. */
  pageLeft(): void {
    this.byeTimer ??= setTimeout(() => this.close(CloseCode.done, 'the page was left'), BYE_MS);
  }

  close(code: number, reason: string, graceMs = CLOSE_MS): void {
    if (this.socket.readyState === this.socket.CLOSED) return;
    this.sendQueue.flush();
    this.socket.close(code, reason);
    this.end(true);
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.socket.terminate(), graceMs);
  }

  /** Handles the frames that have arrived, as far as the limits allow. */
  readonly read = (): void => {
    if (this.received.length === 0 || this.isReading) return;
    this.isReading = true;
    clearTimeout(this.timer);
    while (this.received[0] && this.admits(...this.received[0])) {
      const [frame, bytes] = this.received.shift()!;
      this.receivedBytes -= bytes;
      this.silentBeats = 0;
      if (frame.kind !== 'socket') this.listener.received(frame);
      else if (frame.pingData) this.sendQueue.pong(frame.pingData);
    }
    this.isReading = false;
    this.throttle();
  };

  private throttle(): void {
    const { receivedBytes, sendQueue, parts } = this;
    const isFull =
      receivedBytes > READ_AHEAD_BYTES ||
      (receivedBytes > 0 && !sendQueue.pacer.awaitsPong && !parts.missed.catchingUp);
    if (isFull) this.socket.pause();
    else if (this.socket.isPaused) this.socket.resume();
  }

  private arrived(frame: Incoming | undefined, length = 0): void {
    const bytes = Math.max(length, MIN_FRAME_BYTES);
    if (this.isEnded) {
      this.skippedBytes += bytes;
      return this.skippedBytes > MAX_SKIPPED_BYTES ? this.socket.pause() : undefined;
    }
    if (!frame) {
      this.parts.meter.refused('malformed');
      return this.close(CloseCode.refused, 'malformed frame');
    }
    // A cast that is on time must not expire while this node catches up, because its client couldn't resend it in time.
    if (frame.kind === 'cast' && this.parts.missed.catchingUp && frame.deadline > this.sendQueue.time)
      frame = { ...frame, deadline: Infinity };
    this.receivedBytes += bytes;
    if (this.received.push([frame, bytes]) === 1) this.read();
    else this.throttle();
  }

  /** True if the frame can be handled now. Otherwise, arranges for `read` to be called again. */
  private admits(frame: Incoming, bytes: number): boolean {
    const { catchingUp } = this.parts.missed;
    if (frame.kind !== 'socket') void catchingUp?.then(this.read);
    if (this.sendQueue.isBehind) this.sendQueue.whenCaughtUp(this.read);
    else if (frame.kind !== 'socket' && (catchingUp || !this.listener.isReadyFor(frame)))
      this.timer = setTimeout(() => this.keepWaiting(), WAITING_BEAT_MS);
    else {
      const waitMs = this.rate.take(
        Math.max(MIN_COSTS[frame.kind] ?? 1, bytes / this.parts.limits.frameBytes),
      );
      if (waitMs === 0) return true;
      this.timer = setTimeout(this.read, waitMs);
    }
    return false;
  }

  private keepWaiting(): void {
    this.silentBeats = 0;
    this.sendQueue.beat();
    this.read();
  }

  private overflowed(): void {
    if (this.isEnded) return;
    this.parts.meter.refused('slow');
    this.close(CloseCode.tooSlow, 'too many unread bytes', SLOW_CLOSE_MS);
  }

  private closed(isLost: boolean): void {
    const { catchingUp } = this.parts.missed;
    // A page that was left during a pause can't send its last casts again.
    if (catchingUp && this.received.length > 0) return void catchingUp.then(() => this.closed(isLost));
    this.end(isLost);
    clearTimeout(this.timer);
    this.listener.closed();
  }

  private end(isLost: boolean): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.received.length = this.receivedBytes = 0;
    clearTimeout(this.byeTimer);
    this.sendQueue.pacer.close();
    this.listener.ended(isLost && !this.byeTimer);
  }
}
