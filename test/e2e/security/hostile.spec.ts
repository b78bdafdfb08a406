import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';

import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import type { TransportSnapshot } from '../../../lib/protocol/transport.interface.js';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { waitUntil } from '../../support/wait-until.js';
import { TestNode } from '../../unit/transport/support/test-node.js';
import { AppError, type AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { PATIENT_ENV } from '../support/patience.js';

const NODES = 3;
const NAMES = 1_000;
const CALLS = 5_000;
const STREAMS = 300;
const HALF_OPEN = 100;
const MAX_GROWTH_BYTES = 10_000_000;
const SECRET = 'the secret that nothing may ever print';

interface Inspected {
  readonly transport: TransportSnapshot;
}

let swarm: AppSwarm;
let victim: AppProcess;
const sockets: Socket[] = [];
const strangers: TestNode[] = [];

beforeEach(async () => {
  swarm = await AppSwarm.boot(NODES, { env: { ...PATIENT_ENV, SECRET }, execArgv: ['--expose-gc'] });
  victim = swarm.apps[0]!;
  await victim.ask('registerMany', 'w', 0, NAMES);
});
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(strangers.splice(0).map((one) => one.transport.close()));
  await swarm.end();
});

function portOf(app: AppProcess): number {
  return Number(app.node.split(':').at(-1));
}

function open(app: AppProcess): Socket {
  const socket = connect(portOf(app), '127.0.0.1');
  sockets.push(socket);
  return socket.on('error', () => undefined).resume();
}

function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    if (socket.closed) resolve();
    else socket.once('close', () => resolve());
  });
}

function randomBytes(random: () => number): Buffer {
  return Buffer.from(Array.from({ length: 1 + random() * 2_000 }, () => Math.floor(random() * 256)));
}

async function stranger(name: string, secret: string, change: Partial<TestNode> = {}): Promise<TestNode> {
  const node = Object.assign(await TestNode.open(name, { secrets: [secret] }), {
    cluster: swarm.cluster,
    ...change,
  });
  strangers.push(node);
  return node;
}

/** Records the bytes that a node sends during its handshake, using a local proxy. */
async function recordedHandshake(of: TestNode, to: AppProcess): Promise<Buffer> {
  const said: Buffer[] = [];
  const server = createServer((near) => {
    const far = open(to);
    sockets.push(near);
    near.on('data', (chunk: Buffer) => said.push(chunk)).on('error', () => undefined);
    near.pipe(far).pipe(near);
  });
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
  of.dial({ host: '127.0.0.1', port: (server.address() as AddressInfo).port });
  await waitUntil(() => of.outcomes.length > 0, 'a handshake');
  server.close();
  return Buffer.concat(said);
}

describe('unauthorized connections', () => {
  it('rejects them without affecting membership, calls, or memory use', async () => {
    const random = seededRandom(5);
    // A node with the right secret but another cluster name provides a valid handshake to replay.
    const other = await stranger('other', SECRET, { cluster: 'another' });
    const recorded = await recordedHandshake(other, victim);
    const guesser = await stranger('guesser', 'some other secret');
    await victim.ask('callAll', 'w', NAMES);
    const before = await victim.ask<number>('held');
    const nodeEvents = await swarm.all('nodeEvents');

    const calls = Promise.all(
      Array.from({ length: CALLS / NAMES }, (_, index) =>
        swarm.apps[index % NODES]!.ask('callAll', 'w', NAMES),
      ),
    );
    const ends: Array<Promise<void>> = [];
    for (let i = 0; i < STREAMS; i++) {
      const socket = open(victim);
      socket.end(randomBytes(random));
      ends.push(closed(socket));
    }
    const silent = Array.from({ length: HALF_OPEN }, () => closed(open(victim)));
    // With the patient options, their handshakes time out only after 150 seconds.
    if (RUNS_ALL_COMBINATIONS) ends.push(...silent);
    const http = open(victim);
    http.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n');
    const replayed = open(victim);
    replayed.write(recorded);
    ends.push(closed(http), closed(replayed));
    const port = portOf(victim);
    for (const one of [other, guesser]) {
      one.outcomes.length = 0;
      one.dial({ host: '127.0.0.1', port });
    }
    await Promise.all(ends);
    await waitUntil(
      () => [other, guesser].every(({ outcomes }) => outcomes.length > 0),
      'both connections are rejected',
    );
    for (const { opened } of strangers) expect(opened).toEqual([]);
    await calls;

    expect(await swarm.all('nodeEvents')).toEqual(nodeEvents);
    const members = swarm.apps.map(({ node }) => `${node} up`).sort();
    expect(await swarm.all('nodes')).toEqual(swarm.apps.map(() => members));
    const grown = (await victim.ask<number>('held')) - before;
    expect(grown).toBeLessThan(MAX_GROWTH_BYTES);
    const { transport } = await victim.ask<Inspected>('inspect');
    for (const counter of ['handshake-garbage', 'handshake-stranger'])
      expect(transport.counters[counter], counter).toBeGreaterThan(0);
    if (RUNS_ALL_COMBINATIONS) expect(transport.counters['handshake-timeout']).toBeGreaterThan(0);
    const warnings = victim.output.split('\n').filter((line) => line.includes('WARN'));
    expect(warnings.length).toBeGreaterThan(0);
    expect(warnings.length).toBeLessThan(10);
    for (const app of swarm.apps)
      expect(app.output + JSON.stringify(await app.ask('inspect'))).not.toContain(SECRET);
  });
});

describe('a member that floods a peer', () => {
  it('keeps other calls flowing and memory bounded', async () => {
    const [flooder, flooded, caller] = swarm.apps as [AppProcess, AppProcess, AppProcess];
    const [target] = await flooded.ask<string[]>('hosted');
    const quiet = (await caller.ask<string[]>('hosted'))[0]!;
    const before = await flooded.ask<number>('held');
    const end = new AbortController();
    const flood = flooder.ask<number>('flood', target, 300_000).finally(() => end.abort());
    let answered = 0;
    while (!end.signal.aborted) {
      // Call an unrelated worker from the flooded process.
      await flooded.ask('call', quiet, 'add', 1);
      answered++;
    }
    expect(await flood).toBeGreaterThan(10_000);
    expect(answered, 'calls that completed during the flood').toBeGreaterThan(3);
    expect((await flooded.ask<number>('held')) - before).toBeLessThan(5 * MAX_GROWTH_BYTES);
    // Whether the flood outpaces the receiver depends on the machine, so the warning is optional.
    const told = flooded.output
      .split('\n')
      .filter((line) => line.includes('is sending faster than this node can process'));
    expect(told.length).toBeLessThanOrEqual(1);
    for (const line of told) expect(line).toContain(flooder.node);
    expect(await swarm.all('nodes')).toEqual(
      swarm.apps.map(() => swarm.apps.map(({ node }) => `${node} up`).sort()),
    );
  });
});

describe('a member that stops reading', () => {
  it('fails its callers with LinkOverloadedError and logs once, without affecting other nodes', async () => {
    const [sender, deaf, other] = swarm.apps as [AppProcess, AppProcess, AppProcess];
    const [target] = await deaf.ask<string[]>('hosted');
    const [quiet] = await other.ask<string[]>('hosted');
    deaf.signal('SIGSTOP');
    // Send twice the link's capacity before the node is suspected.
    const large = 'x'.repeat(256 * 1024);
    const codes = Array.from({ length: 128 }, async () => {
      const error: unknown = await sender
        .ask('call', target, 'add', large)
        .catch((reason: unknown) => reason);
      return error instanceof AppError ? error.code : error;
    });
    expect(await codes.at(-1)).toBe('ERR_SWARM_LINK_OVERLOADED');
    for (let round = 0; round < 20; round++) await sender.ask('call', quiet, 'add', 1);
    const { transport } = await sender.ask<Inspected>('inspect');
    expect(transport.counters['linksFull']).toBe(1);
    const held = transport.links.find(({ peer }) => peer === deaf.node)!.queuedBytes;
    expect(held).toBeGreaterThan(8_000_000);
    expect(held).toBeLessThan(24_000_000);
    const told = sender.output.split('\n').filter((line) => line.includes(' is full, with '));
    expect(told).toHaveLength(1);
    expect(told[0]).toContain(`the link to ${deaf.node} `);
    expect(told[0]).toContain("check whether it's busy or blocked");
    // Queued calls either reach the restarted worker or fail because the node is gone.
    deaf.signal('SIGKILL');
    const outcomes = await Promise.all(codes);
    expect(outcomes).toContain('ERR_SWARM_LINK_OVERLOADED');
    for (const outcome of outcomes)
      if (String(outcome).startsWith('ERR'))
        expect(['ERR_SWARM_LINK_OVERLOADED', 'ERR_SWARM_NODE_UNAVAILABLE']).toContain(outcome);
  });
});
