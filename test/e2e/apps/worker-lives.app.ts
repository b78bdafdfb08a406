// Takes as many workers as WORKERS says through their whole life, on three nodes in this process, and ends.
import 'reflect-metadata';
import { equal } from 'node:assert/strict';
import { MessagePattern } from '@nestjs/microservices';
import { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { SwarmTestCluster } from 'nestjs-swarm/testing';
import { storeOfTest } from './support/store.js';

/** No deadline may pass because the machine is busy. */
const PATIENT_MS = 60_000;

@SwarmWorker()
class Counter {
  @SwarmState() private total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }
}

class Session {
  @MessagePattern('ping')
  ping(): string {
    return 'pong';
  }
}

const store = storeOfTest();
// Marks the place in V8's log of hidden classes from which on they count.
Reflect.set({}, 'modulesAreLoaded', true);
const patience = {
  suspectAfterMs: PATIENT_MS,
  leaseMs: PATIENT_MS,
  callTimeoutMs: PATIENT_MS,
  registerTimeoutMs: PATIENT_MS,
  handoff: { timeoutMs: PATIENT_MS },
  drain: { timeoutMs: PATIENT_MS },
};
const cluster = await SwarmTestCluster.create({
  nodes: 3,
  module: (options) => ({
    module: class {},
    imports: [SwarmModule.forRoot({ ...options, ...patience, store })],
    providers: [Counter],
  }),
});
const swarm = cluster.app(0).get(SwarmRegistry);
const names = Array.from({ length: Number(process.env['WORKERS']) }, (_, index) => `worker-${index}`);

async function addToAll(expected: number): Promise<void> {
  await cluster.settled({ timeoutMs: PATIENT_MS });
  const totals = await Promise.all(names.map((name) => swarm.ref(name, Counter).call('add')));
  for (const total of totals) equal(total, expected);
}

await addToAll(1);
await cluster.stop(2);
await addToAll(2);
await cluster.kill(1);
await addToAll(3);
await Promise.all(names.map((name) => swarm.unregister(name)));
for (const replace of [false, true])
  await Promise.all(names.map((name) => swarm.registerLocal(name, new Session(), { replace })));
await cluster.close();
// The client of the database is still connected.
process.exit(0);
