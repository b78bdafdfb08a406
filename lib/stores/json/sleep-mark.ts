// Reads and writes the time at which a worker fell asleep. It shares the answers column with the call records.
//
// A mark names the claim and the revision that it was written for. Waking the worker changes the claim, so the mark becomes void
// even if the worker's host is a release that knows nothing about marks.
import type { StoreRow } from '../backend/store-backend.js';

type Version = Pick<StoreRow, 'fence' | 'revision'>;

interface SleepMark extends Version {
  readonly since: string;
}

/** Returns when the worker fell asleep, in milliseconds since the Unix epoch, or `undefined` if the row has no valid mark. */
export function asleepSinceOf(row: Version, answers: string | null): number | undefined {
  const mark = parsed(answers)?.asleep as Partial<SleepMark> | null | undefined;
  if (mark?.fence !== row.fence || mark.revision !== row.revision) return undefined;
  const since = Date.parse(String(mark.since));
  return Number.isNaN(since) ? undefined : since;
}

/** Returns the answers column with a new mark, or without any if `since` is `undefined`. A corrupt column is left unchanged. */
export function withSleepMark(
  { fence, revision }: Version,
  answers: string | null,
  since: number | undefined,
): string {
  const others = parsed(answers);
  if (!others) return String(answers);
  const asleep: SleepMark | undefined =
    since === undefined ? undefined : { since: new Date(since).toISOString(), fence, revision };
  return JSON.stringify({ ...others, asleep });
}

function parsed(answers: string | null): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(answers || 'null') ?? {};
    return typeof value === 'object' && !Array.isArray(value)
      ? (value as Record<string, unknown>)
      : undefined;
  } catch {
    return undefined;
  }
}
