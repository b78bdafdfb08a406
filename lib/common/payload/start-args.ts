// A message through `ref()` can wait for a save or for its node before it starts a worker. Its sender may change the
// start arguments in the meantime, so they're encoded when it's sent, like its payload.
import type { PayloadCodec } from './payload.interface.js';

class CapturedArgs {
  constructor(readonly bytes: Uint8Array | null) {}
}

export class StartArgsCapture {
  /** The captures of the running code, by worker. Only the first message of a burst starts its worker. */
  private readonly latest = new Map<string, { readonly args: unknown; captured: unknown }>();

  constructor(private readonly maxBytes: number) {}

  /** Returns a value for `encodeArgs` that later changes to `args` don't affect. */
  capture(codec: PayloadCodec, name: string, args: unknown): unknown {
    const { latest } = this;
    const known = latest.get(name);
    if (known && known.args === args) return known.captured;
    if (latest.size === 0) void Promise.resolve().then(() => latest.clear());
    const entry = { args, captured: args };
    latest.set(name, entry);
    try {
      entry.captured = new CapturedArgs(encodeArgs(codec, args, this.maxBytes));
    } catch {
      // An existing worker ignores its arguments. Otherwise, `encodeArgs` throws this error again.
    }
    return entry.captured;
  }
}

/** @throws UnserializableError or PayloadTooLargeError */
export function encodeArgs(codec: PayloadCodec, args: unknown, maxBytes: number): Uint8Array | null {
  if (args instanceof CapturedArgs) return args.bytes;
  return args === undefined ? null : codec.encode(args, { root: 'args', instances: 'refuse', maxBytes });
}
