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

export class ArgsCaptures {
  /** Shared by a burst of messages, because no queue limit counts their arguments. */
  private last: WeakRef<CapturedArgs> | undefined;
  /** The captures of the synchronous code that is running, by name. Only the first message of a burst starts its worker. */
  private readonly burst = new Map<string, { sender: unknown; args: unknown; captured: CapturedArgs }>();

  /**
   * Returns a value for `encodeArgs` that later changes to `args` don't affect.
   *
   * @param sender the sending handler's scope. Another handler's message may be rolled back, so its capture isn't reused.
   */
  capture(
    codec: PayloadCodec,
    args: object | null,
    maxBytes: number,
    name: string,
    sender: unknown,
  ): unknown {
    const { burst } = this;
    const known = burst.get(name);
    if (known && known.sender === sender && known.args === args) return known.captured;
    try {
      const bytes = encodeArgs(codec, args, maxBytes)!;
      let captured = this.last?.deref();
      if (!captured || !areSameBytes(captured.bytes, bytes))
        this.last = new WeakRef((captured = new CapturedArgs(bytes)));
      if (burst.size === 0) void Promise.resolve().then(() => burst.clear());
      burst.set(name, { sender, args, captured });
      return captured;
    } catch (error) {
      // A running worker ignores its arguments. Otherwise, `encodeArgs` throws this error again.
      return new InvalidArgs(error);
    }
  }
}

/** Returns a value for which `encodeArgs` returns these bytes. */
export function argsOfBytes(bytes: Uint8Array): unknown {
  return new CapturedArgs(bytes);
}

/** @throws UnserializableError or PayloadTooLargeError */
export function encodeArgs(codec: PayloadCodec, args: unknown, maxBytes: number): Uint8Array | null {
  if (args instanceof CapturedArgs) return args.bytes;
  if (args instanceof InvalidArgs) throw args.error;
  return args === undefined ? null : codec.encode(args, { root: 'args', instances: 'flatten', maxBytes });
}
