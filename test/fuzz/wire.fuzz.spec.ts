// Feeds corrupted bytes to the decoders, the handshake, and links with and without a secret. Each case must
// produce a valid frame or a `MalformedFrameError`. `npm run fuzz` runs a million cases, and any case can be
// reproduced from its seed.
import { describe, expect, it } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../lib/common/runtime/virtual-runtime.js';
import { FrameDecoder, FrameEncoder } from '../../lib/protocol/codec/frame-codec.js';
import { MalformedFrameError } from '../../lib/protocol/malformed-frame.error.js';
import type { Hello } from '../../lib/protocol/node-info.js';
import { PROTOCOL } from '../../lib/protocol/versions.js';
import { AcceptedConnection } from '../../lib/transport/tcp/accepted-connection.js';
import { BatchSplitter, ForgedBatchError } from '../../lib/transport/tcp/batch-splitter.js';
import { BatchOpener, BatchSealer } from '../../lib/transport/tcp/batch-cipher.js';
import { encodeHandshake } from '../../lib/transport/tcp/handshake-message.js';
import type { LinkBroker } from '../../lib/transport/tcp/link-broker.js';
import { SecretKeys } from '../../lib/transport/tcp/secret-proof.js';
import { DEFAULT_TCP_LIMITS } from '../../lib/transport/tcp/tcp-limits.js';
import { UnitBuffer } from '../../lib/transport/tcp/unit-buffer.js';
import { UnitSplitter } from '../../lib/transport/tcp/unit-splitter.js';
import {
  MAX_UNIT_BYTES,
  PREAMBLE,
  UNIT_HEADER_BYTES,
  UnitKind,
  unitOf,
} from '../../lib/transport/tcp/wire.js';
import { heapInUse } from '../support/garbage.js';
import { Random } from '../unit/transport/support/random.js';
import { frames, hello } from '../unit/transport/support/random-frame.js';
import { FakeSocket } from './fake-socket.js';
import { CASES, FIRST, forEachSeed, GROWTH_LIMIT_BYTES, TIMEOUT_MS } from './for-each-seed.js';
import { mutated, pieces } from './mutation.js';

/** Returns the encoded units for `count` random frames of each kind. */
function unitsOf(count: number): Buffer[] {
  const encoder = new FrameEncoder();
  const made = Array.from({ length: count }, (_, seed) => frames(new Random(seed))).flat();
  return made.map((frame) => {
    const { kind, head, tail } = encoder.encode(frame);
    return unitOf(kind, Buffer.concat(tail === undefined ? [head] : [head, tail]));
  });
}

describe('fuzzing a link', () => {
  it(
    'decodes corrupted input to frames or throws MalformedFrameError',
    () => {
      const units = unitsOf(24);
      let whole = 0;
      forEachSeed((random) => {
        const unit = random.pick(units);
        const decoder = new FrameDecoder();
        const splitter = new UnitSplitter(MAX_UNIT_BYTES, (unitKind, bytes, start, end) => {
          decoder.decode(unitKind, bytes, start, end);
          whole++;
        });
        try {
          for (const piece of pieces(mutated(Buffer.concat([unit, unit]), random), random))
            splitter.push(piece);
        } catch (error) {
          if (!(error instanceof MalformedFrameError)) throw error;
        }
      });
      expect(whole).toBeGreaterThan(CASES / 10);
    },
    TIMEOUT_MS,
  );
});

describe('fuzzing a link with encrypted writes', () => {
  /**
   * Writes random units in authenticated batches, and returns the bytes along with the units that they
   * contain.
   */
  function written(
    units: readonly Buffer[],
    random: Random,
    key: Buffer,
  ): { bytes: Buffer; expected: Buffer[] } {
    const out = new UnitBuffer(PROTOCOL.max, new BatchSealer(key));
    const [batches, expected]: [Buffer[], Buffer[]] = [[], []];
    for (let writes = 1 + random.below(4); writes > 0; writes--) {
      for (let count = 1 + random.below(3); count > 0; count--) {
        const unit = random.pick(units);
        expected.push(unit);
        out.append(unit[4]!, unit.subarray(UNIT_HEADER_BYTES));
      }
      batches.push(...out.drain().map((piece) => Buffer.from(piece)));
      out.written();
    }
    return { bytes: Buffer.concat(batches), expected };
  }

  it(
    'delivers authentic units and stops at the first corrupted batch',
    () => {
      const units = unitsOf(24);
      const key = Buffer.alloc(32, 7);
      let [whole, faulty] = [0, 0];
      forEachSeed((random) => {
        const { bytes, expected } = written(units, random, key);
        let handled = 0;
        const faults: unknown[] = [];
        const splitter: BatchSplitter = new BatchSplitter(
          new UnitSplitter(MAX_UNIT_BYTES, () => undefined),
          new BatchOpener(key),
          (kind, chunk, start, end) => {
            const unit = expected[handled++];
            if (
              faults.length > 0 ||
              unit?.[4] !== kind ||
              !chunk.subarray(start, end).equals(unit.subarray(5))
            )
              throw new Error('delivered a unit that the peer never wrote');
            if (random.below(4) === 0) splitter.pause();
          },
          (error) => {
            faults.push(error);
            splitter.stop();
          },
        );
        const changed = random.below(8) === 0 ? bytes : mutated(bytes, random);
        for (const piece of pieces(changed, random)) {
          splitter.push(piece);
          while (splitter.isPaused) splitter.resume();
        }
        for (const fault of faults)
          if (!(fault instanceof ForgedBatchError) && !(fault instanceof MalformedFrameError)) throw fault;
        if (changed === bytes) expect([handled, faults]).toEqual([expected.length, []]);
        whole += handled;
        faulty += faults.length;
      });
      expect(Math.min(whole, faulty)).toBeGreaterThan(CASES / 10);
    },
    TIMEOUT_MS,
  );
});

/** An acceptor that runs in virtual time and records the peers that it links with. */
class Acceptor {
  readonly scheduler = new VirtualScheduler(() => 0.5);
  readonly socket = new FakeSocket();
  readonly linked: Hello[] = [];
  readonly connection: AcceptedConnection;
  ended = 0;

  constructor(own: Hello, keys: SecretKeys) {
    const runtime = new VirtualRuntime(this.scheduler);
    const broker: Pick<
      LinkBroker,
      'runtime' | 'limits' | 'keys' | 'hello' | 'admit' | 'linkOf' | 'openLink' | 'deliverEvents'
    > &
      Record<'nudged' | 'refused' | 'refusedBy' | 'garbage' | 'stranger' | 'counted', () => void> = {
      runtime,
      limits: DEFAULT_TCP_LIMITS,
      keys,
      hello: () => own,
      admit: () => undefined,
      linkOf: () => undefined,
      openLink: (peer) => void this.linked.push(peer),
      deliverEvents: () => undefined,
      nudged: () => undefined,
      refused: () => undefined,
      refusedBy: () => undefined,
      garbage: () => undefined,
      stranger: () => undefined,
      counted: () => undefined,
    };
    this.connection = new AcceptedConnection(
      this.socket.asSocket,
      broker as unknown as LinkBroker,
      () => void this.ended++,
    );
  }

  receive(bytes: Buffer, random: Random): void {
    for (const piece of pieces(bytes, random)) if (!this.socket.isClosed) this.socket.emit('data', piece);
  }
}

function unitsIn(stream: Buffer): Array<{ kind: number; body: Buffer }> {
  const units: Array<{ kind: number; body: Buffer }> = [];
  for (let at = 0; at < stream.length;) {
    const end = at + 4 + stream.readUInt32LE(at);
    units.push({ kind: stream[at + 4]!, body: stream.subarray(at + UNIT_HEADER_BYTES, end) });
    at = end;
  }
  return units;
}

describe('fuzzing the handshake', () => {
  const keys = new SecretKeys(['the secret of the swarm']);
  const [own, peer] = [1, 2].map((seed) => hello(new Random(seed))) as [Hello, Hello];
  // The acceptor only welcomes peers with a smaller ID.
  const [small, large] = own.node.id < peer.node.id ? [own, peer] : [peer, own];

  /**
   * Plays the dialer's side of a handshake using `secret`, after passing its opening bytes through `change`.
   */
  async function played(
    random: Random,
    secret: SecretKeys,
    change: (bytes: Buffer) => Buffer,
  ): Promise<Acceptor> {
    const acceptor = new Acceptor(large, keys);
    const [challenge] = unitsIn(acceptor.socket.take().subarray(PREAMBLE.length));
    const proof = secret.proof('dialler');
    proof.receiveNonce(challenge!.body);
    const signed = proof.sign(UnitKind.Hello, encodeHandshake({ kind: UnitKind.Hello, hello: small }));
    const said = [
      PREAMBLE,
      unitOf(UnitKind.Challenge, proof.nonce),
      unitOf(UnitKind.Proof, proof.answer()),
      unitOf(UnitKind.Hello, signed),
    ];
    acceptor.receive(change(Buffer.concat(said)), random);
    const [answer, welcome] = unitsIn(acceptor.socket.take());
    if (answer?.kind === UnitKind.Proof && welcome?.kind === UnitKind.Welcome) {
      proof.verifyResponse(answer.body);
      proof.verify(UnitKind.Welcome, welcome.body);
      acceptor.receive(unitOf(UnitKind.Confirm, proof.sign(UnitKind.Confirm, Buffer.alloc(0))), random);
    }
    return acceptor;
  }

  it('links with a peer that has the secret', async () => {
    const acceptor = await played(new Random(7), keys, (bytes) => bytes);
    expect(acceptor.linked).toEqual([small]);
  });

  it(
    'never links after a wrong secret or corrupted input, and always finishes in time',
    async () => {
      const others = new SecretKeys(['another secret']);
      let heapAtFirst: number | undefined;
      for (let seed = FIRST; seed < FIRST + CASES; seed++) {
        const random = new Random(seed);
        const isStranger = random.bool();
        let isChanged = false;
        const acceptor = await played(random, isStranger ? others : keys, (bytes) => {
          if (isStranger && random.bool()) return bytes;
          const changed = mutated(bytes, random);
          // Ignore changes after the end of the hello, because its MAC doesn't cover them.
          isChanged = !changed.subarray(0, bytes.length).equals(bytes);
          return changed;
        });
        const why = `FUZZ_FIRST=${seed} FUZZ_CASES=1`;
        if (isStranger || isChanged) expect(acceptor.linked, why).toEqual([]);
        await acceptor.scheduler.advance(2 * DEFAULT_TCP_LIMITS.handshakeTimeoutMs);
        expect([acceptor.ended, acceptor.socket.isClosed || acceptor.linked.length === 1], why).toEqual([
          1,
          true,
        ]);
        if (seed - FIRST === Math.min(2_000, CASES >> 1)) heapAtFirst = heapInUse();
      }
      if (heapAtFirst !== undefined) expect(heapInUse() - heapAtFirst).toBeLessThan(GROWTH_LIMIT_BYTES);
    },
    TIMEOUT_MS,
  );
});
