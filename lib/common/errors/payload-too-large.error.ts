import { SwarmError } from './swarm.error.js';

/**
 * Thrown when a serialized value exceeds `maxPayloadBytes`, or `maxArgsBytes` for start arguments. The value
 * wasn't sent, and `what` identifies it. If the value is a reply, the handler has already run. A write to a
 * collection also throws it if the state would have too many entries, which `bytes` and `maxBytes` then count.
 */
export class PayloadTooLargeError extends SwarmError {
  readonly code = 'ERR_SWARM_PAYLOAD_TOO_LARGE';
  override readonly expose = false;

  constructor(
    readonly what: string,
    readonly bytes: number,
    readonly maxBytes: number,
    unit: 'bytes' | 'entries' = 'bytes',
  ) {
    super(`${what} is ${bytes} ${unit}, but the limit is ${maxBytes}`, 413);
  }
}
