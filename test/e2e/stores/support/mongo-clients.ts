// Connects to MongoDB with each supported client.
import { beforeEach } from 'vitest';
import type { Document } from '../../../../lib/stores/mongodb/mongo-commands.js';
import { fromBson, toBson } from '../../../../lib/stores/mongodb/mongo-values.js';
import {
  type MongoDb,
  type MongooseConnection,
  mongoStore,
} from '../../../../lib/stores/mongodb/mongodb-store.js';
import { requireClient } from '../../support/clients.js';
import type { Database } from './contract.js';

// The parts of `mongodb` and `mongoose` that tests use.

export interface Session {
  startTransaction(): void;
  endSession(): Promise<void>;
}

export interface Collection {
  find(filter: Document, options?: object): { toArray(): Promise<Document[]> };
  findOne(filter: Document, options?: object): Promise<Document | null>;
  insertOne(document: Document, options?: object): Promise<unknown>;
  insertMany(documents: Document[]): Promise<unknown>;
  updateOne(filter: Document, update: Document, options?: object): Promise<unknown>;
  createIndex(keys: Document, options?: object): Promise<unknown>;
}

export interface Db extends MongoDb {
  command(command: Document, options?: object): Promise<Document>;
  collection(name: string): Collection;
}

export interface Client {
  db(name?: string): Db;
  startSession(): Session;
  close(): Promise<void>;
}

export interface Connection extends MongooseConnection {
  asPromise(): Promise<Connection>;
  close(): Promise<void>;
}

export function newClient(url: string, options: object = {}): Client {
  return new (requireClient('mongodb').MongoClient)(url, options) as Client;
}

export function newConnection(url: string, options: object = {}): Connection {
  return requireClient('mongoose').createConnection(url, options) as Connection;
}

/** Options that would break a store that relied on the client's defaults. */
const UNUSUAL = {
  w: 0,
  readPreference: 'secondaryPreferred',
  readConcernLevel: 'available',
  promoteValues: false,
  promoteLongs: false,
  timeoutMS: 60_000,
  serverApi: { version: '1', strict: true },
};

export const MONGO_CLIENTS = {
  mongodb: async (url: string, collection: string) => withDriver(url, collection, {}),
  'an unusual mongodb client': async (url: string, collection: string) =>
    withDriver(url, collection, UNUSUAL),
  async Mongoose(url: string, collection: string) {
    const connection = await newConnection(url).asPromise();
    return database(url, collection, connection, () => connection.close());
  },
};

/** Skips the contract's tests of entries in the current suite, for a standalone server. */
export function skipEntries(): void {
  beforeEach(({ task, skip }) => {
    if (task.suite?.name.startsWith('entries')) skip('entries need transactions');
  });
}

function withDriver(url: string, collection: string, options: object): Database {
  const client = newClient(url, options);
  return database(url, collection, client.db(), () => client.close());
}

function database(
  url: string,
  collection: string,
  client: MongoDb | MongooseConnection,
  end: () => Promise<void>,
): Database {
  const operator = newClient(url, { promoteBuffers: true });
  const workers = operator.db().collection(collection);
  const filterOf = (name: string) => ({ _id: { cluster: 'shop', name } });
  return {
    open: () => mongoStore(client, { collection }),
    columns: {
      async write(name, column, value) {
        await workers.updateOne(filterOf(name), { $set: { [column]: toBson(String(value)) } });
      },
      read: async (name, column) => fromBson((await workers.findOne(filterOf(name)))?.[column]),
    },
    end: () => operator.close().then(end),
  };
}
