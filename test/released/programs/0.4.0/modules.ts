// Written against 0.4.0. Never changed: see the README of the folder above.
import { type StateStore, storePeers, SwarmModule } from 'nestjs-swarm';
import { type MongoDb, type MongooseConnection, mongoStore } from 'nestjs-swarm/mongodb';
import { type Mysql2Pool, mysqlStore, type TypeOrmDataSource } from 'nestjs-swarm/mysql';

const connect = (): Promise<unknown> => Promise.resolve({});

const pool: Mysql2Pool = { getConnection: connect };
const dataSource: TypeOrmDataSource = {
  options: { type: 'mysql' },
  driver: { obtainMasterConnection: connect },
};
const db: MongoDb = { databaseName: 'shop', command: connect };
const mongoose: MongooseConnection = { db, getClient: () => ({}) };

export const stores: StateStore[] = [
  mysqlStore(pool),
  mysqlStore(dataSource, { table: 'workers' }),
  mongoStore(db),
  mongoStore(mongoose, { collection: 'workers' }),
];

export const errors: Array<[unknown, string, string, string]> = [];

export const modules = [
  SwarmModule.forRoot({
    store: mysqlStore(pool),
    discovery: [storePeers()],
    minNodes: 2,
    linearizable: true,
  }),
  SwarmModule.forRoot({
    contextType: 'rpc',
    onError: (error, { name, type, kind }) => void errors.push([error, name, type, kind]),
  }),
  SwarmModule.forRoot({ contextType: 'swarm' }),
  SwarmModule.forRoot({
    minNodes: undefined,
    linearizable: undefined,
    onError: undefined,
    contextType: undefined,
  }),
];
