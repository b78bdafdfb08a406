// What the gateway sends to one client. The notices of one tick share a frame.
import { performance } from 'node:perf_hooks';
import type { WebSocket } from 'ws';
import type { NoticeKind } from '../client/protocol.js';
import type { MissedRefreshes } from './missed-refreshes.js';
import type { Pacer } from './pacer.js';

/** Above this many unsent bytes, a client is behind: its frames aren't read, and its queries and streams wait. */
const BEHIND_BYTES = 256 * 1024;
/** Above this many, it's disconnected. Only replies to calls that were already running can get it there. */
const MAX_BYTES = 16 * 1024 * 1024;

/** Flushes all send queues at the end of a tick, with one `setImmediate`. */
export class Flusher {
  private readonly due = new Set<SendQueue>();

  add(sendQueue: SendQueue): void {
    if (this.due.size === 0) setImmediate(() => this.flush());
    this.due.add(sendQueue);
  }

  private flush(): void {
    for (const sendQueue of this.due) sendQueue.flush();
    this.due.clear();
  }
}

export interface SendQueueParts {
  readonly flusher: Flusher;
  readonly missed: Pick<MissedRefreshes, 'catchingUp'>;
}

export class SendQueue {
  /** The next frame, without its closing bracket. */
  private text = '';
  private readonly startedAt = performance.now();
  private readonly waiters = new Set<() => void>();

  constructor(
    private readonly socket: WebSocket,
    private readonly parts: SendQueueParts,
    readonly pacer: Pacer,
    private readonly overflowed: () => void,
  ) {}

  get unsentBytes(): number {
    return this.socket.bufferedAmount + this.text.length;
  }

  get isBehind(): boolean {
    return this.unsentBytes > BEHIND_BYTES;
  }

  /** @param value an encoded value */
  send(id: number, kind: NoticeKind, value?: string): void {
    if (this.unsentBytes > MAX_BYTES) return this.overflowed();
    if (this.text === '') this.parts.flusher.add(this);
    this.text += `${this.text === '' ? '[' : ','}[${id},"${kind}"${value === undefined ? '' : `,${value}`}]`;
  }

  /** The connection's clock, which starts with the hello. */
  get time(): number {
    return Math.floor(performance.now() - this.startedAt);
  }

  /** Sends the time, which also tells the client that the connection works. Scripts can't see a WebSocket ping. */
  beat(): void {
    if (!this.isBehind) this.send(0, 'time', String(this.time));
  }

  pong(data: Buffer): void {
    this.socket.pong(data, false, this.written);
  }

  /** Calls the function once, when the client is no longer behind. */
  whenCaughtUp(waiter: () => void): void {
    this.waiters.add(waiter);
  }

  stopWaiting(waiter: () => void): void {
    this.waiters.delete(waiter);
  }

  flush(): void {
    const { catchingUp } = this.parts.missed;
    if (catchingUp) return void catchingUp.then(() => this.flush());
    const { text } = this;
    this.text = '';
    if (text !== '') this.socket.send(`${text}]`, this.written);
    this.pacer.pingIfDue();
  }

  private readonly written = (): void => {
    for (const waiter of this.waiters) {
      if (this.isBehind) return;
      this.waiters.delete(waiter);
      waiter();
    }
  };
}
