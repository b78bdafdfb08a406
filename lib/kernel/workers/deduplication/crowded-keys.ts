// Lists the local workers that reject calls with new idempotency keys, or soon will.
import type { HostedType } from '../handlers/hosted-type.js';
import { CROWDED_SHARE } from './application-keys.js';

/** One type's workers whose keys are nearly full. */
export interface CrowdedKeys {
  readonly type: string;
  readonly count: number;
  /** The fullest worker, and its `KeyRecords.usedShare`. */
  readonly name: string;
  readonly share: number;
}

/** @param shareOf returns a worker's current `KeyRecords.usedShare`, or 0 if it isn't running here */
export function crowdedKeysOf(
  { definition: { type }, crowdedKeys }: HostedType,
  shareOf: (name: string) => number,
): CrowdedKeys | [] {
  const crowded = Array.from(crowdedKeys?.keys() ?? [], (name) => ({ name, share: shareOf(name) }))
    .filter(({ share }) => share >= CROWDED_SHARE)
    .sort((one, other) => other.share - one.share);
  return crowded[0] ? { type, count: crowded.length, ...crowded[0] } : [];
}
