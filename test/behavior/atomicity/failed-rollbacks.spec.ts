import { Ctx, MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { DurableTask, type SwarmContext, SwarmState, SwarmTask, SwarmWorker } from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { decline, MINUTE } from '../data/support/bank.js';

it.each([
  ['call', 0],
  ['reminder', 1],
  ['task', 1],
] as const)(
  "discards a failed %s's changes if unpack() throws during the rollback",
  async (pattern, expected) => {
    let runs = 0;
    let isBroken = false;
    function unpack(count: number): number {
      if (!isBroken) return count;
      isBroken = false;
      throw new Error('unpack failed');
    }

    @SwarmWorker()
    class Counter {
      @SwarmState({ pack: (count: number) => count, unpack }) count = 0;
      @SwarmTask() readonly job: DurableTask<null> = new DurableTask((task) =>
        task.update('add', () => this.call()),
      );

      @MessagePattern('call')
      call(): void {
        this.count++;
        isBroken = runs++ === 0;
        if (isBroken) decline();
      }

      @MessagePattern('reminder')
      reminder(@Ctx() { worker }: SwarmContext): void {
        worker.remind('call', { inMs: 1_000 });
      }

      @MessagePattern('task')
      task(): void {
        this.job.start(null);
      }

      @MessagePattern('read')
      read(): number {
        return this.count;
      }
    }
    const kit = await createTestWorker(Counter, { logger: false });
    onTestFinished(() => kit.close());
    await kit.ref.call(pattern).catch(() => undefined);
    await kit.advance(MINUTE, { timeoutMs: 20_000 });
    expect([await kit.ref.call('read'), runs]).toEqual([expected, expected + 1]);
  },
);
