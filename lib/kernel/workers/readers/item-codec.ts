import type { ActivationParts } from '../handlers/hosted-type.js';

/**
 * Serializes a stream item, an event, or a snapshot.
 *
 * @param root the value's name in error paths
 * @throws UnserializableError, PayloadTooLargeError
 */
export function encodeItem(
  { codec, maxPayloadBytes }: ActivationParts,
  value: unknown,
  root: string,
): Uint8Array {
  return codec.encode(value, { root, instances: 'flatten', maxBytes: maxPayloadBytes });
}
