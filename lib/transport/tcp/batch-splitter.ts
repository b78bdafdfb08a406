import type { Buffer } from 'node:buffer';
import type { BatchOpener } from './batch-cipher.js';
import { UnitSplitter, type UnitListener } from './unit-splitter.js';
import { MAX_BATCH_BYTES, MAX_UNIT_BYTES, UnitKind } from './wire.js';

const FORGED =
  'received data that failed authentication; check for a proxy or attacker between the two nodes';

/**
 * Thrown when a received batch fails authentication, which means that it was altered or didn't come from the
 * peer.
 */
export class ForgedBatchError extends Error {
  override readonly name = 'ForgedBatchError';
}

/**
 * Splits a link's byte stream into batches, opens each one, and splits it into units. It has the same
 * interface as `UnitSplitter`.
 */
export class BatchSplitter {
  private readonly units: UnitSplitter;

  /** @param batches the connection's splitter, which may be in the middle of a `push` call */
  constructor(
    private readonly batches: UnitSplitter,
    opener: BatchOpener,
    onUnit: UnitListener,
    onReadError: (error: unknown) => void,
  ) {
    this.units = new UnitSplitter(MAX_UNIT_BYTES, onUnit);
    batches.maxBytes = MAX_BATCH_BYTES;
    batches.onUnit = (kind, bytes, start, end) => {
      const units = kind === UnitKind.Batch ? opener.open(bytes, start, end) : undefined;
      if (units === undefined) throw new ForgedBatchError(FORGED);
      this.units.push(units);
    };
    this.units.onReadError = batches.onReadError = onReadError;
  }

  get isPaused(): boolean {
    return this.batches.isPaused;
  }

  push(received: Buffer, isLent?: boolean): void {
    this.batches.push(received, isLent);
  }

  /** Stops delivering units, buffering the rest of the current batch and any later ones. */
  pause(): void {
    this.units.pause();
    this.batches.pause();
  }

  resume(): void {
    this.units.resume();
    if (!this.units.isPaused) this.batches.resume();
  }

  stop(): void {
    this.units.stop();
    this.batches.stop();
  }
}
