// Parses hosts from user input. The operating system accepts almost any dotted number as an IPv4 address:
// 010.0.0.5 (octal, so 8.0.0.5), 7946 (0.0.31.10), and 10.0.5 (10.0.0.5). These are usually typos, so they
// produce an error or a warning.
import { isIPv4 } from 'node:net';

/**
 * A parse result: either a value with an optional warning, or a problem. Both messages are written to follow
 * the quoted input.
 */
export type Parsed<T> =
  | { readonly value: T; readonly warning?: string | undefined }
  | { readonly fault: string };

/** The generic problem for unparsable input. Callers append examples of valid addresses to it. */
export const NO_ADDRESS = 'is not a valid address';

const NUMBERS = /^(?:0x[0-9a-f]+|\d+)(?:\.(?:0x[0-9a-f]+|\d+))*\.?$/i;
const MAX_PORT = 65_535;

/** Normalizes an IPv4 address to dotted decimal. Host names are returned without validation. */
export function parseHost(typed: string): Parsed<string> {
  const text = typed.trim();
  // Host names are case-insensitive, but other code compares "localhost" as a string.
  if (/^localhost$/i.test(text)) return { value: 'localhost' };
  if (isIPv4(text) || !NUMBERS.test(text)) return { value: text };
  const parts = text.replace(/\.$/, '').split('.');
  const meant = toIPv4(parts.map(Number));
  const reached = text.endsWith('.') ? undefined : toIPv4(parts.map(parseLikeSystem));
  if (parts.length === 1 && reached !== '0.0.0.0' && Number(text) <= MAX_PORT)
    return { fault: 'is a port without a host; specify a host, such as "10.0.0.6"' };
  if (meant === undefined)
    return {
      fault: 'is not a valid address: IPv4 addresses have four numbers from 0 to 255, such as "10.0.0.6"',
    };
  if (reached === undefined) return { fault: `is not a valid address; use "${meant}"` };
  if (reached !== meant)
    return {
      fault: `is interpreted as ${reached}, because a leading 0 makes a number octal; use "${meant}"`,
    };
  // 0.0.0.0 is allowed, because it means all local interfaces.
  if (/^0\.(?!0\.0\.0$)/.test(reached))
    return { fault: `is interpreted as ${reached}, which is a reserved address` };
  return { value: reached, warning: `is interpreted as ${reached}; use that form instead` };
}

/**
 * Returns the normalized host. An invalid host is returned unchanged, because option validation rejects it.
 */
export function normalizeHost(typed: string): string {
  const host = parseHost(typed);
  return 'fault' in host ? typed : host.value;
}

/** Parses a number like the operating system does, treating a leading 0 as octal. */
function parseLikeSystem(part: string): number {
  if (!/^0\d/.test(part)) return Number(part);
  return /^[0-7]+$/.test(part) ? Number.parseInt(part, 8) : Number.NaN;
}

/** Like `inet_aton`: the last number fills all remaining bytes. */
function toIPv4(numbers: readonly number[]): string | undefined {
  const last = numbers.at(-1) ?? Number.NaN;
  const first = numbers.slice(0, -1);
  const left = 4 - first.length;
  if (left < 1 || !first.every((number) => number <= 255) || !(last < 256 ** left)) return undefined;
  const rest = Array.from({ length: left }, (_, index) => Math.floor(last / 256 ** (left - 1 - index)) % 256);
  return [...first, ...rest].join('.');
}
