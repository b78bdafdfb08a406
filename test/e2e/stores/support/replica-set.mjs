// Prints the address of a replica set's primary, once it has one. With an election timeout, initiates the set first.
// It's a program of its own, so that it can run in a network namespace.
import { createRequire } from 'node:module';
import { setTimeout as passed } from 'node:timers/promises';

const { MongoClient } = createRequire(new URL('../../../../build/clients/', import.meta.url))('mongodb');
const [url, electionTimeoutMs] = process.argv.slice(2);

if (electionTimeoutMs) {
  const hosts = url.split('/')[2].split(',');
  const first = new MongoClient(`mongodb://${hosts[0]}`, { directConnection: true });
  const members = hosts.map((host, _id) => ({ _id, host }));
  const settings = { electionTimeoutMillis: Number(electionTimeoutMs), heartbeatIntervalMillis: 500 };
  await first.db('admin').command({ replSetInitiate: { _id: 'rs0', members, settings } });
  // Otherwise, the first election waits for the timeout. Stepping up fails until the others have the configuration.
  const stepUp = () => first.db('admin').command({ replSetStepUp: 1 });
  while (!(await first.db('admin').command({ hello: 1 })).primary) await stepUp().catch(() => passed(100));
  await first.close();
}

const client = new MongoClient(url, { serverSelectionTimeoutMS: 90_000, heartbeatFrequencyMS: 500 });
await client
  .db('probe')
  .collection('writes')
  .insertOne({}, { writeConcern: { w: 'majority' } });
console.log((await client.db('admin').command({ hello: 1 })).me);
// Closing the client would wait for members that are unreachable.
process.exit(0);
