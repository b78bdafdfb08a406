// Written against 0.3.0. Never changed: see the README of the folder above.
import type { OnWorkerStart, PendingReminder, WorkerContext } from 'nestjs-swarm';
import {
  type AdvanceOptions,
  createTestWorker,
  type SwarmTestCluster,
  type TestWorker,
  type TestWorkerOptions,
} from 'nestjs-swarm/testing';
import { Auction } from './workers.js';

const patient: AdvanceOptions = { timeoutMs: 30_000 };

export async function testAuction(): Promise<[number, number | undefined, readonly PendingReminder[]]> {
  const options: TestWorkerOptions = { name: 'lot-1', logger: false, imports: [], providers: [] };
  const auction: TestWorker<Auction> = await createTestWorker(Auction, options);
  try {
    await auction.advance(1_000);
    await auction.advance(1_000, patient);
    await auction.restart();
    return [await auction.ref.call('count'), auction.instance?.count(), await auction.reminders()];
  } finally {
    await auction.close();
  }
}

class Lot implements OnWorkerStart<{ readonly title: string }> {
  title = '';

  onWorkerStart(_context: WorkerContext, { title }: { readonly title: string }): void {
    this.title = title;
  }
}

export function testWorkers(): Promise<[TestWorker<Auction>, TestWorker<Lot>]> {
  return Promise.all([
    createTestWorker(Auction),
    createTestWorker(Lot, { args: { title: 'Vase' }, logger: ['error'] }),
  ]);
}

export async function passADay(cluster: SwarmTestCluster): Promise<void> {
  await cluster.advance(43_200_000);
  await cluster.advance(43_200_000, { timeoutMs: undefined });
}
