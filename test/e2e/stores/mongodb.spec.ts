import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { STATEMENT_TIMEOUT_MS } from '../../../lib/stores/index.js';
import { type Document, MongoCommands } from '../../../lib/stores/mongodb/mongo-commands.js';
import { mongoStore } from '../../../lib/stores/mongodb/mongodb-store.js';
import { codeBelow } from '../../package/support/pages.js';
import { eventually } from '../../support/eventually.js';
import { requireClient } from '../support/clients.js';
import {
  describeOutcome,
  expectConcurrentFirstUse,
  expectDistantReminders,
  expectListing,
  expectLockedRowsToBeSkipped,
  expectSimilarNamesToDiffer,
  saveAll,
  saveOf,
} from './support/batches.js';
import { describeStore, encoded, firstClaim, nodeStore, TIMEOUT_MS } from './support/contract.js';
import { countThroughCrashes } from './support/crashes.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';
import { entriesOf, entryOf, entrySave } from './support/entry-contract.js';
import { failoverProxy } from './support/failover-proxy.js';
import { type Client, type Db, MONGO_CLIENTS, newClient, skipEntries } from './support/mongo-clients.js';
import { addressOf, ReplicaSet } from './support/replica-set.js';
import { firstSave, stateOf } from './support/requests.js';
import { insertAll } from './support/scan-contract.js';

const skipReason = whyNoServer('mongodb');

const idOf = (name: string) => ({ _id: { cluster: 'shop', name } });

function connect(url: string, options?: object): Client {
  const client = newClient(url, options);
  onTestFinished(() => client.close());
  return client;
}

/** Runs the first code block below a heading like the MongoDB shell, and returns the results of its statements. */
function runDocumented(heading: string, db: Db): Promise<unknown[]> {
  const statements = codeBelow('docs/databases/mongodb.md', heading)[0]!.code.split(';').slice(0, -1);
  const shell = {
    swarm_workers: db.collection('swarm_workers'),
    swarm_workers_keys: db.collection('swarm_workers_keys'),
    createCollection: (create: string) => db.command({ create }),
  };
  return Promise.all(statements.map((code) => new Function('db', `return (${code})`)(shell)));
}

/** Replaces the next command of a kind that any client sends. */
function replaceNext(name: string, replacement: (send: () => Promise<unknown>) => Promise<unknown>) {
  const { prototype } = requireClient('mongodb').Db;
  const original = prototype.command;
  const replace = vi.fn(replacement);
  const spy = vi.spyOn(prototype, 'command').mockImplementation(function (this: unknown, ...args: unknown[]) {
    const send = () => original.apply(this, args);
    if (!(name in (args[0] as object))) return send();
    spy.mockRestore();
    return replace(send);
  });
  onTestFinished(() => spy.mockRestore());
  return replace;
}

describe('a replica set', () => {
  let set: ReplicaSet;
  beforeAll(async () => {
    if (skipReason === undefined) set = await ReplicaSet.start();
  });
  afterAll(() => set?.end());

  for (const [index, [client, open]] of Object.entries(MONGO_CLIENTS).entries())
    describeStore(`MongoDB with ${client}`, () => open(set.url, `contract_${index}`), skipReason);

  describe('after the store has met a lock', () => {
    beforeAll(() => {
      const spy = vi.spyOn(MongoCommands.prototype, 'expectsLocks', 'get').mockReturnValue(true);
      return () => spy.mockRestore();
    });

    describeStore('MongoDB', () => MONGO_CLIENTS.mongodb(set.url, 'in.transactions'), skipReason);
  });

  describe.skipIf(skipReason !== undefined)('in an application', () => {
    let databases = 0;
    let operator: Client;
    let db: Db;
    const database = (options?: object) => connect(set.url, options).db(db.databaseName);
    const open = () => nodeStore(mongoStore(database()));
    const workers = () => db.collection('swarm_workers');
    beforeEach(() => {
      operator = newClient(set.url);
      db = operator.db(`test_${++databases}`);
      return () => operator.close();
    });

    /** Starts a transaction that stays open until the test ends. */
    function uncommitted() {
      const session = operator.startSession();
      session.startTransaction();
      return { session };
    }

    it('scans, reads, and marks rows', () => expectListing(mongoStore(db)));

    it('tells similar names apart', () => expectSimilarNamesToDiffer(mongoStore(db)));

    it('stores reminders that are due in the distant future', () => expectDistantReminders(mongoStore(db)));

    it('creates the collection safely when many nodes start concurrently', () =>
      expectConcurrentFirstUse(() => mongoStore(db)));

    it('stores a state as a document that other clients can query and edit', async () => {
      const node = open();
      await firstSave(node, 'small', { total: 1 });
      await firstSave(node, 'large', { total: 101, since: new Date(5), visits: { 'example.com': 1 } });
      const [cursor] = (await runDocumented('## MongoDB documents', db)) as [
        { toArray(): Promise<Document[]> },
      ];
      expect(await cursor.toArray()).toMatchObject([
        {
          ...idOf('large'),
          state: { since: new Date(5), visits: { 'example.com': 1 } },
          savedAt: expect.any(Date),
        },
      ]);
      const { Long, ObjectId } = requireClient('mongodb');
      const owner = 'a'.repeat(24);
      await workers().updateOne(idOf('small'), {
        $set: { 'state.total': new Long(7), 'state.owner': new ObjectId(owner) },
      });
      expect(await stateOf(node, 'small')).toEqual({ total: 7, owner });
      await workers().updateOne(idOf('small'), { $set: { state: null } });
      expect(await stateOf(node, 'small')).toEqual({});
    });

    it("can't read a state with an operator's value that JSON would change", async () => {
      const { Decimal128, Long } = requireClient('mongodb');
      const node = open();
      for (const [index, value] of [new Decimal128('1.5'), Long.MAX_VALUE, /a/, NaN, Infinity].entries()) {
        await firstSave(node, `cart-${index}`, { total: 1 });
        await workers().updateOne(idOf(`cart-${index}`), { $set: { 'state.total': value } });
        await expect(stateOf(node, `cart-${index}`), String(value)).rejects.toThrow('unknown type tag');
      }
    });

    it("rejects only the save whose entries don't fit in the server's cache", async () => {
      const admin = connect(set.url).db('admin');
      const setCache = (size: string) =>
        admin.command({ setParameter: 1, wiredTigerEngineRuntimeConfig: `cache_size=${size}` });
      const node = open();
      await insertAll(node, ['large', 'small']);
      await node.prepareEntries(TIMEOUT_MS);
      await setCache('20M');
      onTestFinished(async () => void (await setCache('1G')));
      const written = Array.from({ length: 100_000 }, (_, id) => entryOf(id));
      const saves = [entrySave('large', 1, { written }), entrySave('small', 1, { written: [entryOf(1)] })];
      expect((await node.save(saves, TIMEOUT_MS)).map(describeOutcome)).toEqual([
        expect.stringMatching(/^rejected: .* raise wiredTigerCacheSizeGB/),
        'done',
      ]);
      expect([await stateOf(node, 'large'), await entriesOf(node, 'large')]).toEqual([null, []]);
    });

    it('retries a small save that the server has rolled back to free its cache', async () => {
      const node = open();
      await insertAll(node, ['cart']);
      const message = '-31800: oldest pinned transaction ID rolled back for eviction';
      replaceNext('commitTransaction', () =>
        Promise.reject(Object.assign(new Error(message), { code: 112 })),
      );
      const save = async () =>
        (await node.save([entrySave('cart', 1, { written: [entryOf(1)] })], TIMEOUT_MS)).map(describeOutcome);
      expect(await save()).toEqual([expect.stringMatching(/^locked: .* the server's cache/)]);
      expect(await save()).toEqual(['done']);
    });

    it('round-trips values that MongoDB or its driver would reject or change', async () => {
      const deep = Array.from({ length: 195 }).reduce((inner) => ({ inner }), 1);
      const values = [
        { $set: 1, a: { $inc: new Date(1) } },
        { $ref: 'users', $id: 1, extra: 2 },
        { $numberLong: '1' },
        { _bsontype: 'ObjectId' },
        { constructor: [{ team: 'Ferrari' }], valueOf: [[{ a: 1 }]] },
        { toBSON: 1, toJSON: 2, _id: [1], '': { '': 1 }, 'a.b': 1, '.': 2 },
        { z: 1, a: 2, 1: 3 },
        [2 ** 31, -(2 ** 31) - 1, 2 ** 53 - 1, 2 ** 63, 1e308, 5e-324],
        ['\ufeffa', '$total', '\ufffd', new Date(-8.64e15), new Date(8.64e15)],
        deep,
      ];
      const node = open();
      for (const [index, value] of values.entries())
        for (const [name, state] of [
          [`whole-${index}`, value],
          [`field-${index}`, { value }],
        ] as const) {
          await insertAll(node, [name]);
          expect(await saveAll(node, { [name]: state }), name).toEqual(['done']);
          const [claimed] = await node.claim([firstClaim(name)], TIMEOUT_MS);
          expect(claimed?.isDone && Buffer.from(claimed.state!), name).toEqual(Buffer.from(encoded(state)));
        }
    });

    it('rejects only the state that is too large for a document', async () => {
      const node = open();
      await insertAll(node, ['a', 'b', 'c', 'd']);
      const tooLarge = expect.stringMatching(/^rejected: it needs \d+ bytes of BSON/);
      // The digits are only 3 MB as JSON.
      const states = {
        a: 'x'.repeat(15_000_000),
        b: 'x'.repeat(20_000_000),
        c: Array.from({ length: 1_500_000 }, () => 0),
        d: 'y'.repeat(15_000_000),
      };
      expect(await saveAll(node, states)).toEqual(['done', tooLarge, tooLarge, 'done']);
      // Together, they exceed the size of a reply.
      const claims = await node.claim([firstClaim('a'), firstClaim('d')], TIMEOUT_MS);
      expect(claims.map((claim) => claim.isDone && claim.state!.length > 15_000_000)).toEqual([true, true]);
    });

    it.for([
      [
        'validator',
        { collMod: 'swarm_workers', validator: { 'state.total': { $not: { $lt: 0 } } } },
        { total: -1 },
      ],
      [
        'unique index',
        {
          createIndexes: 'swarm_workers',
          indexes: [{ name: 'one', key: { 'state.total': 1 }, unique: true, sparse: true }],
        },
        { total: 1 },
      ],
      [
        'compound index',
        { createIndexes: 'swarm_workers', indexes: [{ name: 'two', key: { 'state.x': 1, 'state.y': 1 } }] },
        { x: [1], y: [1] },
      ],
      [
        'geospatial index',
        { createIndexes: 'swarm_workers', indexes: [{ name: 'at', key: { 'state.at': '2dsphere' } }] },
        { at: [999, 999] },
      ],
      ...[[999, 999], [1], [1, 'a'], ['a', 'b']].map(
        (at) =>
          [
            `2d index with ${JSON.stringify(at)}`,
            { createIndexes: 'swarm_workers', indexes: [{ name: 'at', key: { 'state.at': '2d' } }] },
            { at },
          ] as const,
      ),
      [
        'text index',
        { createIndexes: 'swarm_workers', indexes: [{ name: 'words', key: { 'state.text': 'text' } }] },
        { text: 'a', language: 'xx' },
      ],
      [
        'hashed index',
        { createIndexes: 'swarm_workers', indexes: [{ name: 'hash', key: { 'state.x': 'hashed' } }] },
        { x: [1] },
      ],
    ] as const)("rejects only the state that violates a user's %s", async ([, command, state]) => {
      const node = open();
      await insertAll(node, ['a', 'b', 'c']);
      await db.command({ ...command });
      const outcomes = ['done', expect.stringMatching(/^rejected: /), 'done'];
      expect(await saveAll(node, { a: { total: 1 }, b: state, c: { total: 2 } })).toEqual(outcomes);
      expect([await stateOf(node, 'a'), await stateOf(node, 'b')]).toEqual([{ total: 1 }, null]);
    });

    it('leaves the state unchanged if one of its entries is rejected', async () => {
      const node = open();
      await insertAll(node, ['cart']);
      await node.save([entrySave('cart', 1, { written: [entryOf(1)] })], TIMEOUT_MS);
      await db.command({ collMod: 'swarm_workers_entries', validator: { value: { $lt: 3 } } });
      expect(
        await node.save([entrySave('cart', 2, { written: [entryOf(3)], deleted: [1] })], TIMEOUT_MS),
      ).toMatchObject([{ failure: 'rejected' }]);
      expect([await stateOf(node, 'cart'), await entriesOf(node, 'cart')]).toEqual([
        { revision: 1 },
        [entryOf(1)],
      ]);
    });

    it('refuses a collection with a collation', async () => {
      await db.command({ create: 'swarm_workers', collation: { locale: 'en', strength: 2 } });
      await expect(open().find(['cart'], TIMEOUT_MS)).rejects.toThrow('has a collation');
    });

    it('reports the locked rows in a batch and still changes the others', () =>
      expectLockedRowsToBeSkipped(mongoStore(database()), async () => {
        const options = uncommitted();
        await workers().updateOne(idOf('locked'), { $set: { note: 1 } }, options);
        await workers().insertOne(idOf('inserted'), options);
      }));

    it("aborts a transaction that another node has abandoned, but not the application's", async () => {
      await operator.db('admin').command({ setParameter: 1, transactionLifetimeLimitSeconds: 600 });
      const [paused, other] = [open(), open()];
      await insertAll(paused, ['cart', 'edited']);
      await paused.save([entrySave('cart', 1, { written: [entryOf(1)] })], TIMEOUT_MS);
      await workers().updateOne(idOf('edited'), { $set: { note: 1 } }, uncommitted());
      const commit = replaceNext('commitTransaction', () => new Promise(() => undefined));
      void paused.save([entrySave('cart', 2, { written: [entryOf(2)] })], TIMEOUT_MS).catch(() => undefined);
      await eventually(() => expect(commit).toHaveBeenCalled());

      const claimAll = async () =>
        (
          await other.claim(
            ['cart', 'edited'].map((name) => ({ name, fence: 2, node: 'b' })),
            TIMEOUT_MS,
          )
        ).map(describeOutcome);
      await eventually(async () => expect((await claimAll())[0]).toBe('done'));
      expect((await claimAll())[1]).toBe('locked: another transaction has locked its row');
      expect(await entriesOf(other, 'cart')).toEqual([entryOf(1)]);
    });

    it("keeps a save made inside a Mongoose transaction that aborts, on a connection that wasn't open yet", async () => {
      const mongoose = new (requireClient('mongoose').Mongoose)();
      mongoose.set('transactionAsyncLocalStorage', true);
      const node = nodeStore(mongoStore(mongoose.connection));
      await expect(node.find(['cart'], TIMEOUT_MS)).rejects.toThrow("the Mongoose connection isn't open");
      await mongoose.connect(set.url, { dbName: db.databaseName });
      onTestFinished(() => mongoose.disconnect());
      const Order = mongoose.model('Order', new mongoose.Schema({}));
      await Order.init();
      const declined = mongoose.connection.transaction(async () => {
        await Order.create({});
        await firstSave(nodeStore(mongoStore(mongoose.connection)), 'cart', { total: 1 });
        throw new Error('the payment was declined');
      });
      await expect(declined).rejects.toThrow('declined');
      expect([await Order.countDocuments(), await stateOf(node, 'cart')]).toEqual([0, { total: 1 }]);
    });

    it("doesn't acknowledge a refused save on a server that ignores its upsert", async () => {
      const node = open();
      await insertAll(node, ['cart']);
      replaceNext('update', async () => ({ ok: 1, n: 0 }));
      await expect(saveAll(node, { cart: {} })).rejects.toThrow("doesn't report unmatched updates");
    });

    it.for(['update', 'commitTransaction'])(
      "replaces a connection that goes silent at a transaction's %s",
      async (command) => {
        const proxy = await failoverProxy(set.members[0]!);
        onTestFinished(proxy.close);
        const options = { directConnection: true, maxPoolSize: 1, heartbeatFrequencyMS: 600_000 };
        const node = nodeStore(
          mongoStore(connect(`mongodb://127.0.0.1:${proxy.port}`, options).db(db.databaseName)),
        );
        await insertAll(node, ['cart']);
        await node.prepareEntries(TIMEOUT_MS);
        replaceNext(command, (send) => {
          proxy.silence();
          return send();
        });
        const save = (timeoutMs: number) =>
          node.save([entrySave('cart', 1, { written: [entryOf(1)] })], timeoutMs);
        await expect(save(1_000)).rejects.toThrow('could not save');
        await eventually(async () => expect((await save(TIMEOUT_MS)).map(describeOutcome)).toEqual(['done']));
      },
    );

    it('replaces connections that have gone silent', async () => {
      const proxy = await failoverProxy(set.members[0]!);
      onTestFinished(proxy.close);
      const client = connect(`mongodb://127.0.0.1:${proxy.port}`, {
        directConnection: true,
        maxPoolSize: 1,
        heartbeatFrequencyMS: 600_000,
      });
      const node = nodeStore(mongoStore(client.db(db.databaseName)));
      await firstSave(node, 'cart', 'first');
      proxy.silence();
      await expect(node.save([saveOf('cart', 'second', 2)], STATEMENT_TIMEOUT_MS)).rejects.toThrow(
        'could not save',
      );
      expect(await saveAll(node, { cart: 'second' }, 2)).toEqual(['done']);
    });

    it('keeps every acknowledged change when the server is killed, even if the client acknowledges nothing', async () => {
      await countThroughCrashes(mongoStore(database({ w: 0 })), async () => {
        await set.kill();
        await set.start();
        await set.primary();
      });
    });
  });
});

describe.skipIf(skipReason !== undefined)('a replica set of three', () => {
  it("neither reads nor acknowledges through a primary that can't prove that it still is one", async () => {
    // Without elections, the primary stays unaware that it has lost its majority.
    const set = await ReplicaSet.start([undefined, undefined, undefined], 600_000);
    onTestFinished(() => set.end());
    const primary = await set.primary();
    const client = connect(`mongodb://${addressOf(primary)}/app`, { directConnection: true });
    const setPriorities = async (priority: number) => {
      const { config } = (await client.db('admin').command({ replSetGetConfig: 1 })) as {
        config: { version: number; members: Document[] };
      };
      for (const member of config.members)
        if (member['host'] !== addressOf(primary)) member['priority'] = priority;
      await client.db('admin').command({ replSetReconfig: { ...config, version: config.version + 1 } });
    };
    // The store has to notice that the primary is no longer the only candidate.
    await eventually(() => setPriorities(0));
    const node = nodeStore(mongoStore(client.db()));
    await firstSave(node, 'cart', 'first');
    await eventually(() => setPriorities(1));

    for (const member of set.members) if (member !== primary) member.signal('SIGSTOP');
    const outcomes = await Promise.allSettled<unknown>([
      node.find(['cart'], STATEMENT_TIMEOUT_MS),
      node.claim([firstClaim('cart')], STATEMENT_TIMEOUT_MS),
    ]);
    outcomes.push(
      ...(await Promise.allSettled([node.save([saveOf('cart', 'second', 2)], STATEMENT_TIMEOUT_MS)])),
    );
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
    expect(await client.db().collection('swarm_workers').findOne(idOf('cart'))).toMatchObject({ node: 'a' });
    for (const member of set.members) member.signal('SIGCONT');
    await eventually(async () => expect(await saveAll(node, { cart: 'second' }, 2)).toEqual(['done']));
  });
});

describe('a standalone server', () => {
  let server: DatabaseServer;
  const url = () => `mongodb://${addressOf(server)}/app`;
  beforeAll(async () => {
    if (skipReason === undefined) server = await DatabaseServer.mongodb();
  });
  afterAll(() => server?.end());
  skipEntries();

  describeStore('MongoDB', () => MONGO_CLIENTS.mongodb(url(), 'contract'), skipReason);

  describe.runIf(RUNS_ALL_COMBINATIONS && skipReason === undefined)('in an application', () => {
    it('says how to get transactions for entries, and still saves whole states', async () => {
      const node = nodeStore(mongoStore(connect(url()).db('whole')));
      await expect(node.prepareEntries(TIMEOUT_MS)).rejects.toThrow('--replSet');
      await firstSave(node, 'cart', {});
      expect(await node.save([entrySave('cart', 2, {})], TIMEOUT_MS)).toMatchObject([
        { failure: 'rejected' },
      ]);
    });

    it('connects a client whose first attempt has failed', async () => {
      await server.kill();
      const client = connect(url(), { serverSelectionTimeoutMS: 500 });
      const node = nodeStore(mongoStore(client.db('late')));
      await expect(node.find(['cart'], TIMEOUT_MS)).rejects.toThrow('ECONNREFUSED');
      await server.start();
      await eventually(() => firstSave(node, 'cart', {}));
      await client.close();
      for (let attempt = 0; attempt < 3; attempt++)
        await expect(node.find(['cart'], TIMEOUT_MS)).rejects.toThrow('must be connected');
    });

    it("works with the documented collections for a user who can't create any, and says what is missing", async () => {
      const secured = await DatabaseServer.mongodb(undefined, ['--auth']);
      onTestFinished(() => secured.end());
      const as = (credentials: string) => connect(`mongodb://${credentials}${addressOf(secured)}/admin`);
      await as('')
        .db()
        .command({ createUser: 'root', pwd: 'root', roles: ['root'] });
      const root = as('root:root@');
      const actions = ['find', 'update', 'remove', 'listIndexes', 'insert'];
      const privileges = [{ resource: { db: 'app', collection: 'swarm_workers' }, actions }];
      await root.db().command({ createRole: 'store', privileges, roles: [] });
      await root.db().command({ createUser: 'app', pwd: 'app', roles: ['store'] });
      const node = nodeStore(mongoStore(as('app:app@').db('app')));
      await expect(node.find(['cart'], TIMEOUT_MS)).rejects.toThrow(
        /the index of "swarm_workers" is missing .* docs\/databases\/mongodb.md/s,
      );
      const grant = (...granted: string[]) =>
        root.db().command({
          grantPrivilegesToRole: 'store',
          privileges: [{ resource: { db: 'app', collection: 'swarm_workers_keys' }, actions: granted }],
        });
      const lacksPrivilege = [
        expect.stringContaining('lacks a privilege on the collection "swarm_workers_keys"'),
      ];
      expect(await node.setupFaults(TIMEOUT_MS)).toEqual(lacksPrivilege);
      await grant(...actions.slice(0, -1));
      expect(await node.setupFaults(TIMEOUT_MS)).toEqual([
        expect.stringContaining('"swarm_workers_keys" is missing'),
      ]);
      await runDocumented('## MongoDB privileges', root.db('app'));
      await firstSave(node, 'cart', {});
      expect(await node.setupFaults(TIMEOUT_MS)).toEqual(lacksPrivilege);
      await grant('insert');
      expect(await node.setupFaults(TIMEOUT_MS)).toEqual([]);
      expect(await root.db('app').collection('swarm_workers_keys').findOne({})).toBeNull();
    });
  });
});
