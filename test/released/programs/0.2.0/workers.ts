// Written against 0.2.0. Never changed: see the README of the folder above.
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  OnHandoff,
  type OnWorkerStart,
  type ReminderTime,
  SwarmContext,
  SwarmState,
  type SwarmStateConversion,
  type SwarmStateOptions,
  SwarmWorker,
  type SwarmWorkerOptions,
  WorkerContext,
} from 'nestjs-swarm';

const renamed: SwarmStateOptions = { name: 'items' };
const asText: SwarmStateConversion<URL, string> = {
  name: 'origin',
  pack: (url) => url.href,
  unpack: (href) => new URL(href),
};

export const durabilities: SwarmWorkerOptions[] = [
  { durability: 'store', idleMs: 60_000 },
  { durability: 'backup' },
  { durability: 'moves' },
  { durability: undefined, idleMs: undefined },
];

export function dueTime(when: ReminderTime): [string | undefined, number] {
  return [when.key, when.at === undefined ? Date.now() + when.inMs : when.at.getTime()];
}

@SwarmWorker({ idleMs: 600_000 })
export class Cart implements OnWorkerStart<{ readonly customer: string }> {
  @SwarmState() private customer = '';
  @SwarmState(renamed) private lines: string[] = [];
  @SwarmState(asText) protected shop = new URL('https://example.com');
  @SwarmState({ pack: (sum: bigint) => String(sum), unpack: (text: string) => BigInt(text) }) sum = 0n;

  onWorkerStart(context: WorkerContext, { customer }: { readonly customer: string }): void {
    const restored: boolean = context.restored;
    if (!restored) this.customer = customer;
  }

  @MessagePattern('add')
  async add(@Payload() line: string, @Ctx() { worker }: SwarmContext): Promise<number> {
    this.lines.push(line);
    const times: ReminderTime[] = [{ inMs: 1_000 }, { at: new Date(), key: line }];
    for (const when of times) worker.remind('expire', when, line);
    worker.remind('expire', { inMs: 1_000, key: undefined });
    await worker.save();
    return this.lines.length;
  }

  @MessagePattern('expire')
  expire(@Payload() line: string, @Ctx() { worker }: SwarmContext): string {
    worker.cancelReminder('expire');
    worker.cancelReminder('expire', line);
    return this.customer;
  }

  @OnHandoff('stay')
  takeBack(lines: string[]): void {
    this.lines = lines;
  }
}

@SwarmWorker()
export class Counter {
  @SwarmState() private total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }
}
