import type { Audience } from '../../../protocol/audience.js';
import type { ActivationParts } from '../handlers/hosted-type.js';

/**
 * Serializes a reply, a stream item, an event, or a snapshot.
 *
 * @param root the value's name in error paths
 * @param audience if set, hidden fields are left out
 * @throws UnserializableError, PayloadTooLargeError
 */
export function encodeItem(
  { codec, maxPayloadBytes }: ActivationParts,
  value: unknown,
  root: string,
  audience?: Audience,
): Uint8Array {
  return codec.encode(value, { root, instances: audience ? 'public' : 'reply', maxBytes: maxPayloadBytes });
}
