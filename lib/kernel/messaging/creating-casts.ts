// A cast through `ref()` gets no reply, so its sender can't send it again if its worker has ended. Its envelope therefore
// names the worker to start, and whichever node has the cast then starts that successor. A cast is on one node at a time,
// so it's still handled at most once. No other message has these headers, so no other cast creates a worker.
import { Buffer } from 'node:buffer';
import { PayloadTooLargeError, UnserializableError } from '../../common/errors/index.js';
import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import { argsOfBytes, encodeArgs } from '../../common/payload/start-args.js';
import { Envelope, Header } from '../../protocol/envelope.js';
import type { NewWorker } from './outgoing-call.js';

/** Larger start arguments would cost each cast more than a receipt does. */
const MAX_SENT_ARGS_BYTES = 1024;

export class CreatingCasts {
  /** The last envelope of each type, which the casts without other headers share. */
  private readonly last = new Map<string, { missing: NewWorker; envelope: Envelope | undefined }>();

  constructor(private readonly codec: PayloadCodec) {}

  /**
   * Returns `envelope` with the worker to start, or `undefined` if that can't be sent. The cast then needs a receipt, so that
   * its sender can start the successor.
   */
  envelopeFor(missing: NewWorker, envelope: Envelope | undefined): Envelope | undefined {
    if (envelope) return this.extend(envelope, missing);
    let last = this.last.get(missing.type);
    // Two refs can share an object that has changed in between, so equal arguments aren't enough.
    if (
      !last ||
      (last.missing !== missing && (last.missing.args !== undefined || missing.args !== undefined))
    )
      this.last.set(missing.type, (last = { missing, envelope: this.extend(undefined, missing) }));
    return last.envelope;
  }

  private extend(envelope: Envelope | undefined, { type, args }: NewWorker): Envelope | undefined {
    try {
      const bytes = encodeArgs(this.codec, args, MAX_SENT_ARGS_BYTES);
      if (bytes && bytes.length > MAX_SENT_ARGS_BYTES) return undefined;
      const headers = new Map(envelope?.headers).set(Header.create, Buffer.from(type));
      return new Envelope(envelope?.requestId ?? null, bytes ? headers.set(Header.args, bytes) : headers);
    } catch (error) {
      // A running worker ignores its arguments. If they're invalid, the sender's start reports that.
      if (error instanceof PayloadTooLargeError || error instanceof UnserializableError) return undefined;
      throw error;
    }
  }
}

/** Returns the worker that a peer's cast starts. The envelope must have `Header.create`. */
export function newWorkerOf({ headers }: Envelope): NewWorker {
  const args = headers.get(Header.args);
  return { type: Buffer.from(headers.get(Header.create)!).toString(), args: args && argsOfBytes(args) };
}
