// A message through `ref()` can wait for a save or for its node before it starts a worker. Its sender may change the
// start arguments in the meantime, so they're encoded when it's sent, like its payload.
import { PayloadTooLargeError } from '../errors/index.js';
import type { PayloadCodec } from './payload.interface.js';
import { areSameBytes } from './state-bytes.js';

const RULES = { root: 'args', instances: 'refuse', maxBytes: Infinity } as const;

class CapturedArgs {
  constructor(readonly bytes: Uint8Array) {}
}

/** Shared by a burst of messages, because no queue limit counts their arguments. */
let last: WeakRef<CapturedArgs> | undefined;

/** Returns a value for `encodeArgs` that later changes to `args` don't affect. */
export function captureArgs(codec: PayloadCodec, args: unknown): unknown {
  if (typeof args !== 'object' || args === null) return args;
  try {
    const bytes = codec.encode(args, RULES);
    let captured = last?.deref();
    if (!captured || !areSameBytes(captured.bytes, bytes))
      last = new WeakRef((captured = new CapturedArgs(bytes)));
    return captured;
  } catch {
    // An existing worker ignores its arguments. Otherwise, `encodeArgs` throws this error again.
    return args;
  }
}

/** @throws UnserializableError or PayloadTooLargeError */
export function encodeArgs(codec: PayloadCodec, args: unknown, maxBytes: number): Uint8Array | null {
  if (args === undefined) return null;
  if (!(args instanceof CapturedArgs)) return codec.encode(args, { ...RULES, maxBytes });
  if (args.bytes.length > maxBytes) throw new PayloadTooLargeError(RULES.root, args.bytes.length, maxBytes);
  return args.bytes;
}
