import { stackOf } from '../../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../../common/runtime/runtime.interface.js';

/** Maximum number of errors to log per `LOG_WINDOW_MS`. The rest are only counted. */
const LOGGED_FAILURES = 100;
const LOG_WINDOW_MS = 60_000;

/**
 * Logs errors from worker methods with their stack traces. Rate-limited, because a worker could throw on
 * every message.
 */
export class FailureLog {
  private failures = 0;
  private since = -Infinity;

  constructor(
    private readonly runtime: Runtime,
    private readonly logger: KernelLogger,
  ) {}

  log(what: string, error: unknown): void {
    const now = this.runtime.now();
    if (now - this.since > LOG_WINDOW_MS) {
      if (this.failures > LOGGED_FAILURES)
        this.logger.error(`${this.failures - LOGGED_FAILURES} more handler errors were not logged`);
      this.failures = 0;
      this.since = now;
    }
    this.failures++;
    if (this.failures > LOGGED_FAILURES) return;
    this.logger.error(`${what}: ${stackOf(error)}`);
  }
}
