import { MessagePattern, Payload } from '@nestjs/microservices';
import { Subject } from 'rxjs';
import {
  DurableTask,
  ReadOnly,
  SwarmFeed,
  SwarmMap,
  SwarmState,
  SwarmTask,
  SwarmWorker,
} from '../../../lib/index.js';

/** Emits when a worker has finished something that has no reply. */
export const finished = new Subject<void>();

@SwarmWorker()
export class Plain {
  @MessagePattern('echo')
  echo(@Payload() value: unknown): unknown {
    return value;
  }

  @MessagePattern('signal')
  signal(): void {
    finished.next();
  }

  @MessagePattern('count')
  async *count(@Payload() to: number): AsyncGenerator<number> {
    for (let n = 0; n < to; n++) yield n;
  }
}

/** Stored if the cluster has a store, and otherwise replicated. */
@SwarmWorker()
export class Stateful {
  @SwarmState() private total = 0;
  @SwarmState() protected readonly text = 'x'.repeat(200);
  @SwarmFeed() readonly totals = new Subject<number>();

  @MessagePattern('add')
  add(): number {
    this.totals.next(++this.total);
    return this.total;
  }

  @ReadOnly()
  @MessagePattern('read')
  read(): number {
    return this.total;
  }
}

@SwarmWorker()
export class Room {
  @SwarmState() private readonly players = Array.from({ length: 250 }, (_, at) => ({
    id: `player-${at}`,
    x: at,
    score: 0,
  }));

  @MessagePattern()
  score(): number {
    return ++this.players[7]!.score;
  }

  @MessagePattern()
  size(): number {
    return this.players.length;
  }
}

@SwarmWorker()
export class Catalog {
  @SwarmState() private readonly prices = new SwarmMap<number, number>();

  @MessagePattern('fill')
  fill(@Payload() size: number): void {
    for (let key = 0; key < size; key++) this.prices.set(key, 0);
  }

  @MessagePattern('raise')
  raise(): void {
    this.prices.set(7, this.prices.get(7)! + 1);
  }
}

/** Has the options that docs/start/production.md recommends. */
@SwarmWorker({ retryCalls: true, idleMs: 600_000 })
export class Account {
  @SwarmState() private total = 0;

  @SwarmTask() private readonly job = new DurableTask(async (task) => {
    for (const name of ['one', 'two', 'three']) await task.step(name, () => name);
    await task.update('add', () => void this.total++);
    finished.next();
  });

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @MessagePattern('work')
  work(@Payload() key: string): void {
    this.job.start(undefined, { key });
  }
}
