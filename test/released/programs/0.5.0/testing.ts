// Written against 0.5.0. Never changed: see the README of the folder above.
import { createTestWorker, type SwarmTestCluster } from 'nestjs-swarm/testing';
import { Room } from './workers.js';

export async function testRoom(): Promise<number> {
  const room = await createTestWorker(Room, { args: { topic: 'tea' }, state: { title: 'old' }, version: 0 });
  try {
    return await room.as({ id: 'ada' }).call('say', 'hello');
  } finally {
    await room.close();
  }
}

export async function tasksOf(cluster: SwarmTestCluster): Promise<string[][]> {
  return (await cluster.tasks()).map(({ name, type, task }) => [name, type, task]);
}
