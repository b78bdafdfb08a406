// Stores encoded state compactly in memory. Small values are Latin-1 strings, because a 200-byte ArrayBuffer
// has over 300 bytes of overhead and takes as long to allocate as the encoding itself.
import { Buffer } from 'node:buffer';

/** Encoded state held in memory. Never mutate the array. */
export type StateBytes = string | Uint8Array;

/**
 * The largest state that is stored as a string. Larger states are stored as byte arrays, because the garbage
 * collector would have to copy a string.
 */
export const MAX_STRING_BYTES = 16 * 1024;

/** Copies bytes into their compact in-memory form. */
export function toStateBytes(bytes: Uint8Array): StateBytes {
  if (bytes.length > MAX_STRING_BYTES) return new Uint8Array(bytes);
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return buffer.toString('latin1');
}

export function bytesOf(state: StateBytes): Uint8Array {
  return typeof state === 'string' ? Buffer.from(state, 'latin1') : state;
}

export function areSameBytes(one: StateBytes, other: StateBytes): boolean {
  if (one === other) return true;
  if (typeof one === 'string' || typeof other === 'string') return false;
  return Buffer.compare(one, other) === 0;
}

/** Returns bytes that are safe to keep. A small buffer is usually a view, which keeps a whole block of Node's pool alive. */
export function unpooled(bytes: Uint8Array): Uint8Array {
  return bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes;
}
