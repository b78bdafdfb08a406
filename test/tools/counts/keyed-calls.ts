// Counts the costs of keyed calls that a single call doesn't show: how many share a commit, and the memory that their keys retain.
// It has a process of its own, because other clusters would free memory meanwhile.
import 'reflect-metadata';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json, text } from 'node:stream/consumers';
import { setImmediate as nextTick } from 'node:timers/promises';
import { getHeapSnapshot } from 'node:v8';
import { SwarmRegistry } from '../../../lib/index.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { memoryStore } from '../../../lib/stores/memory-store.js';
import { withTimeStopped } from '../../support/stopped-time.js';
import { startCluster } from './messages.js';
import { Account } from './workers.js';

/** One worker for each call in flight. */
const NAMES = Array.from({ length: 20 }, (_, at) => `account-${at}`);
const WAVES = 15;
/** A map with this many keys is three quarters full, which is the average. */
const KEYS_PER_WORKER = 384;

process.stdout.write(JSON.stringify(await countKeyedCalls()), () => process.exit(0));

async function countKeyedCalls(): Promise<Record<string, Record<string, number>>> {
  const store = memoryStore() as StoreBackend;
  const [host, caller] = (await startCluster([true, false], [Account], store)).map((app) =>
    app.get(SwarmRegistry),
  );
  let commits = 0;
  // The store's copy of each key would be on this heap too.
  store.save = async (_, requests) => {
    commits++;
    return requests.map(() => ({ isDone: true }));
  };
  return withTimeStopped(async () => ({
    'retained per key': { bytes: await bytesPerKey(caller!) },
    'commits per 100 calls over HTTP': { statements: await commitsOverHttp(host!, () => commits) },
  }));
}

function add(registry: SwarmRegistry, name: string): Promise<number> {
  return registry.ref(name, Account).call('add', undefined, { idempotencyKey: randomUUID() });
}

async function bytesPerKey(caller: SwarmRegistry): Promise<number> {
  const heapAfterKeys = async (): Promise<number> => {
    for (let key = 0; key < KEYS_PER_WORKER; key++) await Promise.all(NAMES.map((name) => add(caller, name)));
    // Native objects, such as a link's ciphers, are only freed after a collection.
    for (let times = 0; times < 3; times++) await nextTick(gc!());
    return liveBytes();
  };
  const before = await heapAfterKeys();
  return Math.round(((await heapAfterKeys()) - before) / KEYS_PER_WORKER / NAMES.length);
}

/** Adds up a heap snapshot, because the heap's statistics vary by 100 KB between runs. */
async function liveBytes(): Promise<number> {
  const { snapshot, nodes } = (await json(getHeapSnapshot())) as {
    snapshot: { meta: { node_fields: string[]; node_types: [string[]] } };
    nodes: number[];
  };
  const { node_fields: fields, node_types: types } = snapshot.meta;
  const size = fields.indexOf('self_size');
  let bytes = 0;
  for (let at = 0; at < nodes.length; at += fields.length)
    if (!['native', 'code'].includes(types[0][nodes[at]!]!)) bytes += nodes[at + size]!;
  return bytes;
}

/** The requests of a wave arrive in one tick, each on its own connection. The median leaves out the waves that connect. */
async function commitsOverHttp(host: SwarmRegistry, commits: () => number): Promise<number> {
  const server = createServer({ keepAliveTimeout: 0 }, async ({ url }, response) => {
    response.end(String(await add(host, url!.slice(1))));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const options = {
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    agent: new Agent({ keepAlive: true }),
  };
  const request = (name: string): Promise<string> =>
    new Promise<IncomingMessage>((resolve) => get({ ...options, path: `/${name}` }, resolve)).then(text);
  const waves: number[] = [];
  while (waves.length < WAVES) {
    const before = commits();
    await Promise.all(NAMES.map(request));
    waves.push(commits() - before);
  }
  server.close();
  return (100 * waves.sort((a, b) => a - b)[WAVES >> 1]!) / NAMES.length;
}
