import type { KernelLogger } from './runtime.interface.js';

/** Control characters other than tabs and newlines, line separators, and changes of the text direction. */
const UNSAFE = /(?![\t\n])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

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

  private write(level: keyof KernelLogger, message: string): void {
    try {
      this.logger[level](escaped(message));
    } catch {
      // There's nowhere to report a failure of the logger itself.
    }
  }
}

/** Errors can contain user input, which must neither imitate another log entry nor control a terminal. */
function escaped(message: string): string {
  return message
    .replace(UNSAFE, (one) => `<U+${one.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}>`)
    .replace(/\n(?! {2})/g, '\n  ');
}
