// Counts the crashes that interrupt a reminder or a task. A process that crashes can't count itself, so it saves a
// marker beforehand, and the next activation counts the marker that is left over.
//
// A process that has gone silent may be paused, or may be stuck in the very code that it has marked. So the marker
// names its process, and counts only for as long as that process is gone.
import type { WorkerServices } from '../handlers/worker-services.interface.js';

/** The process that is running a reminder or a task. `true`, which old rows have, always counts as a crash. */
export type Marker = string | true;

export interface CrashCount {
  /** The number of consecutive crashes. */
  readonly crashes: number;
  /** The processes that have crashed, oldest first. It can reach back further than `crashes`. */
  readonly crashedIn: readonly string[];
}

/** The number of crashed processes that are remembered. */
export const MAX_CRASHED = 10;
const UNKNOWN_PROCESS = '';

/** Returns how many of the consecutive crashes ended a process. A task's call to `fail()` doesn't. */
export function processCrashesOf({ crashes, crashedIn = [] }: Partial<CrashCount>): number {
  return crashes ? crashedIn.slice(-crashes).filter((process) => process !== UNKNOWN_PROCESS).length : 0;
}

/**
 * Adds the crash that a leftover marker stands for, and takes back those whose process has returned. Returns
 * `undefined` if there are neither.
 */
export function countCrashes(
  { crashes = 0, crashedIn = [] }: Partial<CrashCount>,
  marker: Marker | false | undefined,
  services: Pick<WorkerServices, 'isAlive'>,
): CrashCount | undefined {
  if (!marker && crashes === 0) return undefined;
  const isGone = (process: string): boolean => !services.isAlive(process);
  const added = marker === true ? [UNKNOWN_PROCESS] : (marker ? [marker] : []).filter(isGone);
  const counted = crashedIn.slice(Math.max(crashedIn.length - crashes, 0));
  const returned = counted.length - counted.filter(isGone).length;
  if (added.length === 0 && returned === 0) return undefined;
  return {
    crashes: crashes - returned + added.length,
    crashedIn: [...crashedIn.filter(isGone), ...added].slice(-MAX_CRASHED),
  };
}
