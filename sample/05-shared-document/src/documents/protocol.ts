// The messages of the `y-websocket` client, as defined in https://github.com/yjs/y-protocols/blob/master/PROTOCOL.md.
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';

const SYNC = 0;
const AWARENESS = 1;
/** A sync message has one of three kinds. The first is a state vector, which asks for missing updates. */
const SYNC_KINDS = { request: 0, reply: 1, update: 2 };

/** Asks a client for the cursors that it knows. */
export const QUERY_AWARENESS = Uint8Array.of(3);

export function syncMessage(kind: keyof typeof SYNC_KINDS, content: Uint8Array): Uint8Array {
  return encoding.encode((encoder) => {
    encoding.writeVarUint(encoder, SYNC);
    encoding.writeVarUint(encoder, SYNC_KINDS[kind]);
    encoding.writeVarUint8Array(encoder, content);
  });
}

export const isAwareness = (message: Uint8Array): boolean => message[0] === AWARENESS;

/** Returns the Yjs update in a message, if it has one. Throws if the message is truncated. */
export function updateIn(message: Uint8Array): Uint8Array | undefined {
  const decoder = decoding.createDecoder(message);
  if (decoding.readVarUint(decoder) !== SYNC) return undefined;
  if (decoding.readVarUint(decoder) === SYNC_KINDS.request) return undefined;
  return decoding.readVarUint8Array(decoder);
}
