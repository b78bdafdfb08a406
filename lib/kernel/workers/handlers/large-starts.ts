// Loading many entries takes time. A node loads one large state at a time, so that each of those workers is ready as
// early as possible, and gives their starts longer timeouts.
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import { runInSlices, type Steps } from '../../../common/runtime/steps.js';

/** The extra time from which a load has to wait its turn. It corresponds to 2,000 entries or 1 MB. */
const LARGE_MS = 200;

export class LargeStarts {
  /** The time that each starting worker may take beyond its timeout. */
  private readonly extensions = new Map<string, number>();
  /** Settles when the last queued load has finished. */
  private queue: Promise<unknown> = Promise.resolve();
  private queuedMs = 0;

  constructor(private readonly runtime: Runtime) {}

  /** @param extraMs the time that the load may take. See `extraTimeMs`. */
  load<T>(name: string, extraMs: number, steps: Steps<T>): T | Promise<T> {
    if (extraMs < LARGE_MS) return runInSlices(this.runtime, steps);
    this.queuedMs += extraMs;
    this.extend(name, this.queuedMs);
    const loading = this.queue.then(() => runInSlices(this.runtime, steps));
    const finished = (): void => void (this.queuedMs -= extraMs);
    this.queue = loading.then(finished, finished);
    return loading;
  }

  /** See `WorkerHost.extendStart`. */
  extend(name: string, ms: number): void {
    if (ms > 0) this.extensions.set(name, (this.extensions.get(name) ?? 0) + ms);
  }

  /** See `WorkerHost.takeStartExtension`. */
  takeExtension(name: string): number {
    const ms = this.extensions.size > 0 ? this.extensions.get(name) : undefined;
    if (ms !== undefined) this.extensions.delete(name);
    return ms ?? 0;
  }
}
