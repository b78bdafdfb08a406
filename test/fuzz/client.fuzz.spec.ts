// Feeds random and corrupted text to the gateway's frame parser and the client's codec.
import { deepStrictEqual, ok } from 'node:assert';
import { expect, it } from 'vitest';
import { encode, fromTagged, MAX_REPLY_DEPTH, MAX_REQUEST_DEPTH } from '../../lib/client/codec.js';
import { REQUEST_KINDS } from '../../lib/client/protocol.js';
import { createPayloadCodec } from '../../lib/common/payload/payload-codec.js';
import { type ClientFrame, parseClientFrame } from '../../lib/gateway/client-frames.js';
import type { Random } from '../unit/transport/support/random.js';
import { CASES, forEachSeed, TIMEOUT_MS } from './for-each-seed.js';
import { mutated } from './mutation.js';

const TAGS = ['$u', '$a', '$s', '$m', '$n', '$d', '$i', '$b', '$', '$x'];
const WORDS = [
  ...TAGS,
  'Uint8Array',
  'Int16Array',
  'ArrayBuffer',
  'Array',
  'AAAA',
  'AAA=',
  '12',
  '0x1f',
  'NaN',
  '',
];
const KEYS = ['a', 'b', '0', 'toJSON', 'then', 'length', 'constructor', 'prototype', '__proto__'];
const KINDS = [...REQUEST_KINDS, 'ping', 'open', 'renew', 'close', 'cancel', 'more', 'update', 'toString'];

/** Returns a value that the codec preserves exactly. */
function valueOf(random: Random, depth = 3): unknown {
  const inner = (): unknown => valueOf(random, depth - 1);
  const leaves = [
    () => random.pick([null, undefined, true, false]),
    () => random.number() || 0,
    () => random.pick([...WORDS, random.text()]),
    () => random.pick([0n, -(2n ** 200n)]),
    () => new Date(random.pick([0, -1, 1.5e12])),
    () => new Uint8Array(random.bytes(12)).subarray(random.below(12)),
    () => random.pick([new Float64Array([0.1]), new BigInt64Array([-1n]), new ArrayBuffer(3)]),
  ];
  const containers = [
    () => random.list(3, inner),
    () => new Set(random.list(3, inner)),
    () => new Map(random.list(3, () => [inner(), inner()] as const)),
    () => Object.fromEntries(random.list(3, () => [random.pick(KEYS.slice(0, -1)), inner()] as const)),
  ];
  return random.pick<() => unknown>(depth > 0 && random.bool() ? containers : leaves)();
}

/** Returns JSON text that resembles an encoded value. */
function jsonOf(random: Random, depth = 3): string {
  const inner = (): string => jsonOf(random, depth - 1);
  const levels = random.pick([MAX_REQUEST_DEPTH - 1, MAX_REQUEST_DEPTH, MAX_REQUEST_DEPTH + 1]);
  const leaves = [
    () => JSON.stringify(random.pick(WORDS)),
    () => random.pick(['null', 'true', '1', '-1', '1e999', '0.5']),
  ];
  const containers = [
    () => `[${random.list(3, inner).join()}]`,
    () => `["${random.pick(TAGS)}",${inner()},${inner()}]`,
    () => `{${random.list(2, () => `"${random.pick(KEYS)}":${inner()}`).join()}}`,
    () => `${'['.repeat(levels)}${inner()}${']'.repeat(levels)}`,
  ];
  return random.pick(depth > 0 && random.bool() ? containers : leaves)();
}

function frameOf(random: Random): string {
  const valid = random.pick([
    ['"ping"'],
    ['"bye"'],
    ['"open"', '1', '"ticket"', '"abcdefghijklmnop"', 'true', '5'],
    ['"renew"', '1', '"ticket"'],
    [`"${random.pick(['close', 'cancel', 'more'])}"`, '7'],
    ['"update"', '7', jsonOf(random)],
    [
      `"${random.pick(KINDS)}"`,
      '2',
      '1',
      '"say"',
      jsonOf(random),
      'false',
      random.pick(['0', '100', '1e999', '-5']),
      '""',
    ],
  ]);
  if (random.bool()) valid[random.below(valid.length + 1)] = jsonOf(random, 1);
  const text = `[${valid.join()}]`;
  return random.below(4) === 0 ? mutated(Buffer.from(text), random).toString() : text;
}

function isValid(frame: ClientFrame): boolean {
  const isId = (id: number): boolean => Number.isSafeInteger(id) && id > 0;
  if (frame.kind === 'ping' || frame.kind === 'bye') return true;
  if (!KINDS.slice(0, -1).includes(frame.kind) || !isId(frame.id)) return false;
  if ('ticket' in frame && typeof frame.ticket !== 'string') return false;
  if ('clientId' in frame) return typeof frame.clientId === 'string' && frame.clientId.length <= 32;
  if (!('session' in frame)) return true;
  if (typeof frame.incarnation !== 'string') return false;
  const { session, name, isRepeat, deadline } = frame;
  return (
    isId(session) &&
    typeof name === 'string' &&
    typeof isRepeat === 'boolean' &&
    deadline === Number(deadline)
  );
}

it('decodes every value to what was encoded', { timeout: TIMEOUT_MS }, () => {
  forEachSeed((random) => {
    const value = valueOf(random);
    deepStrictEqual(fromTagged(JSON.parse(encode(value, MAX_REQUEST_DEPTH)), MAX_REQUEST_DEPTH), value);
  });
});

it(
  'accepts only payloads that a worker can receive, and pass on to other clients',
  { timeout: TIMEOUT_MS },
  () => {
    const nodes = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });
    let accepted = 0;
    forEachSeed((random) => {
      const json: unknown = JSON.parse(jsonOf(random));
      let value: unknown;
      try {
        value = fromTagged(json, MAX_REQUEST_DEPTH);
      } catch {
        return;
      }
      accepted++;
      const received = nodes.copy(value, { root: 'data', instances: 'refuse', maxBytes: Infinity });
      const text = encode([[{ received }]], MAX_REPLY_DEPTH);
      ok(encode(fromTagged(JSON.parse(text), MAX_REPLY_DEPTH), MAX_REPLY_DEPTH) === text);
    });
    expect(Object.keys(Object.prototype)).toEqual([]);
    expect(accepted).toBeGreaterThanOrEqual(Math.floor(CASES / 10));
  },
);

it('parses any text to a valid frame or to nothing', { timeout: TIMEOUT_MS }, () => {
  let accepted = 0;
  forEachSeed((random) => {
    const text = frameOf(random);
    const frame = parseClientFrame(text);
    if (frame) accepted++;
    ok(!frame || isValid(frame), text);
  });
  expect(accepted).toBeGreaterThanOrEqual(Math.floor(CASES / 10));
});
