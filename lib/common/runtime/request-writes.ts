import type { Runtime } from './runtime.interface.js';

/** After a longer wait, requests stop waiting for `PAUSE_FACTOR` times as long, because each would cost its caller a slow tick. */
const MAX_WAIT_MS = 100;
const PAUSE_FACTOR = 10;

interface EventLoop {
  /** Returns a number that changes whenever the loop sleeps. */
  idleTime(): number;
  /** Runs `task` once the sockets that have data have been read. */
  afterReads(task: () => void): void;
}

/**
 * Implements `Runtime.deferRequest` for both runtimes. Each HTTP request is an event of its own, so a node that wrote after every event
 * would send tiny batches just when it's short of CPU.
 */
export class RequestWrites {
  /** The number of writes that are waiting for the end of the tick. */
  waiting = 0;
  private idleTimeAtWrite = -1;
  private pausedUntil = -Infinity;

  constructor(
    private readonly runtime: Pick<Runtime, 'now' | 'soon' | 'deferLast'>,
    private readonly loop: EventLoop,
  ) {}

  add(write: () => void, ifIdle: 'soon' | 'deferLast'): void {
    const { runtime, loop } = this;
    const idleTime = loop.idleTime();
    const since = runtime.now();
    if (idleTime !== this.idleTimeAtWrite || since < this.pausedUntil)
      return runtime[ifIdle](() => {
        this.idleTimeAtWrite = idleTime;
        write();
      });
    this.waiting++;
    return loop.afterReads(() => {
      this.waiting--;
      const waitedMs = runtime.now() - since;
      if (waitedMs > MAX_WAIT_MS) this.pausedUntil = since + PAUSE_FACTOR * waitedMs;
      write();
    });
  }
}
