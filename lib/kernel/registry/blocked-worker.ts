// Builds the error and log text for workers that have crashed a process.
import { NoNodeAvailableError } from '../../common/errors/index.js';
import type { Crashes } from '../../protocol/row-content.js';
import type { Row } from './row.js';

/** Describes a worker's crashes as a verb phrase, such as "crashed its process with …". */
export function describeCrashes({ count, reason }: Crashes): string {
  return count === 1
    ? `crashed its process with an uncaught error: "${reason}"`
    : `crashed ${count} processes with uncaught errors, most recently "${reason}"`;
}

/** Creates the error for callers of a worker that is blocked because it crashed too many processes. */
export function blockedError({ name, crashes }: Row): NoNodeAvailableError {
  const why = crashes ? ` because it ${describeCrashes(crashes)}` : '';
  return new NoNodeAvailableError(
    `"${name}" is blocked${why}. It will be retried an hour after the crash, or when you call SwarmRegistry.restart(), which keeps its state`,
  );
}
