// With the worker's class as a type argument, a context checks its reminders.
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import {
  type OnWorkerStart,
  SwarmContext,
  type SwarmRegistry,
  SwarmWorker,
  WorkerContext,
} from '../../../lib/index.js';

const soon = { inMs: 1 };

@SwarmWorker()
export class Plan implements OnWorkerStart<{ cents: number }> {
  worker: WorkerContext<Plan> | undefined;

  onWorkerStart(worker: WorkerContext<Plan>, { cents }: { cents: number }) {
    this.worker = worker;
    worker.remind('charge', { everyMs: 1_000 }, { cents });
  }

  @EventPattern<string>('charge')
  charge(@Payload() _charge: { cents: number }, @Ctx() { worker }: SwarmContext<Plan>) {
    return worker.remind('expire', soon);
  }

  @MessagePattern('expire')
  expire(@Ctx() ctx: SwarmContext<Plan>) {
    ctx.worker.remind('expire', soon);
    ctx.worker.cancelReminder('charge', 'key');
    // @ts-expect-error the pattern is misspelled
    ctx.worker.remind('expier', soon);
    // @ts-expect-error the pattern is misspelled
    ctx.worker.cancelReminder('expier');
    // @ts-expect-error the data has the wrong type
    ctx.worker.remind('charge', soon, { cents: '900' });
    // @ts-expect-error the data is missing
    ctx.worker.remind('charge', soon);
    // @ts-expect-error the handler takes no data
    ctx.worker.remind('expire', soon, 1);
    return ctx.pattern;
  }
}

export async function calling(registry: SwarmRegistry): Promise<string> {
  const plan = await registry.register('plan', Plan, { cents: 900 });
  // @ts-expect-error the start arguments are missing
  await registry.register('plan', Plan);
  plan.cast('charge', { cents: 900 });
  return plan.call('expire');
}

/** Typed and untyped contexts can be mixed, so that helpers and test doubles keep compiling. */
export function mixing(typed: SwarmContext<Plan>, untyped: SwarmContext, pattern: string) {
  untyped.worker.remind(pattern, soon, 1);
  const remind: (pattern: string, when: typeof soon, data?: unknown) => void = untyped.worker.remind;
  const asUntyped: [SwarmContext, WorkerContext] = [typed, typed.worker];
  const asTyped: [SwarmContext<Plan>, WorkerContext<Plan>] = [untyped, untyped.worker];
  const given: Parameters<WorkerContext['remind']> = [pattern, soon, 1];
  return [remind, asUntyped, asTyped, given];
}
