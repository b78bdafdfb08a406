import { fieldDecorator, OUTBOX_METADATA } from './worker-metadata.js';

/** Marks the field that holds a worker's `DurableOutbox`. A class can have one, and needs what `retryCalls` needs. */
export function SwarmOutbox(): PropertyDecorator {
  return fieldDecorator(OUTBOX_METADATA, { options: {} });
}
