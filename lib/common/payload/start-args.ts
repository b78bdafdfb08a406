// A message through `ref()` can wait for a save or for its node before it starts a worker. Its sender may change the
// start arguments in the meantime, so they're encoded when it's sent, like its payload.
import type { PayloadCodec } from './payload.interface.js';
import { areSameBytes } from './state-bytes.js';

class CapturedArgs {
  constructor(readonly bytes: Uint8Array) {}
}

class InvalidArgs {
  constructor(readonly error: unknown) {}
}

/** Shared by a burst of messages, because no queue limit counts their arguments. */
let last: WeakRef<CapturedArgs> | undefined;

/** Returns a value for `encodeArgs` that later changes to `args` don't affect. */
export function captureArgs(codec: PayloadCodec, args: object | null, maxBytes: number): unknown {
  try {
    const bytes = encodeArgs(codec, args, maxBytes)!;
    let captured = last?.deref();
    if (!captured || !areSameBytes(captured.bytes, bytes))
      last = new WeakRef((captured = new CapturedArgs(bytes)));
    return captured;
  } catch (error) {
    // A running worker ignores its arguments. Otherwise, `encodeArgs` throws this error again.
    return new InvalidArgs(error);
  }
}

/** @throws UnserializableError or PayloadTooLargeError */
export function encodeArgs(codec: PayloadCodec, args: unknown, maxBytes: number): Uint8Array | null {
  if (args instanceof CapturedArgs) return args.bytes;
  if (args instanceof InvalidArgs) throw args.error;
  return args === undefined ? null : codec.encode(args, { root: 'args', instances: 'refuse', maxBytes });
}
