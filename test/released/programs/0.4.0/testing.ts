// Written against 0.4.0. Never changed: see the README of the folder above.
import { createTestWorker, type PendingTask } from 'nestjs-swarm/testing';
import { Order } from './tasks.js';

function summaryOf({
  task,
  key,
  status,
  step,
  attempts,
  at,
}: PendingTask): [string, string, boolean, string | undefined, number, Date] {
  return [task, key, status === 'waiting', step, attempts, at];
}

export async function testOrder(): Promise<[number, unknown[]]> {
  const order = await createTestWorker(Order, { state: { log: ['created'] } });
  try {
    return [order.registry.count(), (await order.tasks()).map(summaryOf)];
  } finally {
    await order.close();
  }
}
