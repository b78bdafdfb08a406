// The wire format of multicast announcements. Each is authenticated with an HMAC-SHA256 whose key is derived
// from the cluster's secret for this purpose only, so messages can't be replayed between protocols.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { isIP } from 'node:net';

import { attempt } from '../common/errors/attempt.js';
import type { Address } from '../protocol/node-info.js';
import { isHostName, isPort } from './peer-address.js';

const MAGIC = Buffer.from('nestjs-swarm 1\n');
const KEY_NAME = 'nestjs-swarm multicast 1';
const PROOF_BYTES = 32;
/**
 * The maximum size of a datagram. Larger ones risk IP fragmentation, where losing one fragment loses the
 * whole message.
 */
const MAX_BYTES = 1_200;
const INSTANCE = /^[0-9a-f-]{36}$/;

/** `here` announces a node, `bye` withdraws it. */
export type MulticastKind = 'here' | 'bye';

/** A multicast message in which a node announces or withdraws its address. */
export interface MulticastMessage {
  readonly cluster: string;
  /** A random ID that changes each time the provider starts. */
  readonly instance: string;
  /** Increases with each message from an instance, so that duplicates can be ignored. */
  readonly sequence: number;
  readonly kind: MulticastKind;
  readonly address: Address;
}

/** Why a datagram was ignored: it came from another program, has an invalid signature, or is malformed. */
export type MulticastRefusal = 'foreign' | 'unsigned' | 'broken';

/**
 * Encodes and decodes multicast datagrams. Without a secret, which is only allowed on loopback, they're
 * unsigned.
 */
export class MulticastCodec {
  private readonly keys: readonly Buffer[];

  /** @param secrets the first is used for signing, and any of them is accepted when verifying */
  constructor(secrets: readonly string[]) {
    this.keys = secrets.map((secret) => createHmac('sha256', secret).update(KEY_NAME).digest());
  }

  /** @throws RangeError if the message is too long for a datagram */
  encode({ cluster, instance, sequence, kind, address }: MulticastMessage): Buffer {
    const body = Buffer.from(JSON.stringify([cluster, instance, sequence, kind, address.host, address.port]));
    const [key] = this.keys;
    const proof = key ? proofOf(key, body) : Buffer.alloc(PROOF_BYTES);
    const datagram = Buffer.concat([MAGIC, proof, body]);
    if (datagram.length > MAX_BYTES)
      throw new RangeError(
        `the cluster and host names are too long: the announcement is ${datagram.length} bytes, and the limit is ${MAX_BYTES}`,
      );
    return datagram;
  }

  decode(datagram: Buffer): MulticastMessage | MulticastRefusal {
    const start = MAGIC.length + PROOF_BYTES;
    if (datagram.length <= start || datagram.length > MAX_BYTES) return 'foreign';
    if (!datagram.subarray(0, MAGIC.length).equals(MAGIC)) return 'foreign';
    const proof = datagram.subarray(MAGIC.length, start);
    const body = datagram.subarray(start);
    if (this.keys.length > 0 && !this.keys.some((key) => timingSafeEqual(proofOf(key, body), proof)))
      return 'unsigned';
    return messageOf(body) ?? 'broken';
  }
}

function proofOf(key: Buffer, body: Buffer): Buffer {
  return createHmac('sha256', key).update(body).digest();
}

function messageOf(body: Buffer): MulticastMessage | undefined {
  const fields: unknown = attempt(() => JSON.parse(body.toString('utf8')));
  if (!Array.isArray(fields)) return undefined;
  const [cluster, instance, sequence, kind, host, port] = fields as readonly unknown[];
  if (typeof cluster !== 'string') return undefined;
  if (typeof instance !== 'string' || !INSTANCE.test(instance)) return undefined;
  if (!Number.isSafeInteger(sequence)) return undefined;
  if (kind !== 'here' && kind !== 'bye') return undefined;
  if (typeof host !== 'string' || (isIP(host) === 0 && !isHostName(host)) || !isPort(port)) return undefined;
  return { cluster, instance, sequence: sequence as number, kind, address: { host, port } };
}
