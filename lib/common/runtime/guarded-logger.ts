import type { KernelLogger } from './runtime.interface.js';

/**
 * Wraps the application's logger and swallows its errors. Losing a log line is harmless, but an exception
 * could leave the node's state half updated.
 */
export class GuardedLogger implements KernelLogger {
  constructor(private readonly logger: KernelLogger) {}

  error(message: string): void {
    this.write('error', message);
  }

  warn(message: string): void {
    this.write('warn', message);
  }

  log(message: string): void {
    this.write('log', message);
  }

  debug(message: string): void {
    this.write('debug', message);
  }

  verbose(message: string): void {
    this.write('verbose', message);
  }

  private write(level: Exclude<keyof KernelLogger, 'advise'>, message: string): void {
    try {
      this.logger[level](message);
    } catch {
      // There's nowhere to report a failure of the logger itself.
    }
  }
}
