// Written against 0.4.0. Never changed: see the README of the folder above.
import {
  DurableTask,
  type StepContext,
  StepFailedError,
  type StepOptions,
  type SwarmEvent,
  SwarmState,
  SwarmTask,
  type SwarmTaskOptions,
  SwarmWorker,
  type TaskContext,
} from 'nestjs-swarm';

const named: SwarmTaskOptions = { name: 'checkout' };
const patient: StepOptions = { attempts: 5, timeoutMs: 10_000 };

@SwarmWorker()
export class Order {
  @SwarmState() private readonly log: string[] = [];

  @SwarmTask(named)
  readonly pay = new DurableTask((task: TaskContext<boolean>, cents: number) => this.checkOut(task, cents));

  @SwarmTask()
  readonly nap = new DurableTask((task) => task.sleep(1_000));

  begin(key: string): boolean[] {
    return [this.pay.start(100), this.pay.start(200, { key }), this.nap.start()];
  }

  approve(key: string): boolean[] {
    return [this.pay.notify('approval', true), this.pay.notify('approval', false, { key })];
  }

  abandon(key: string): boolean[] {
    return [this.pay.has(), this.pay.has(key), this.pay.cancel(), this.pay.cancel(key)];
  }

  private async checkOut(task: TaskContext<boolean>, cents: number): Promise<void> {
    const isApproved: boolean | undefined = await task.wait('approval', { timeoutMs: 60_000 });
    if (!isApproved) return;
    try {
      const receipt: string = await task.step('charge', (step) => this.charge(step, cents), patient);
      const length: number = await task.update('paid', () => this.log.push(receipt));
      await task.step('mail', () => `${task.worker.name} ${task.key} ${length}`);
    } catch (error) {
      if (!(error instanceof StepFailedError)) throw error;
      const failure: [string, string, 'ERR_SWARM_STEP_FAILED'] = [error.step, error.reason, error.code];
      await task.update('failed', () => this.log.push(...failure));
    }
  }

  private async charge({ idempotencyKey, signal, withState }: StepContext, cents: number): Promise<string> {
    signal.throwIfAborted();
    const length: number = await withState(() => this.log.push(`charging ${cents}`));
    return `${idempotencyKey} ${length}`;
  }
}

export function failureOf(
  event: SwarmEvent,
): [string, string, string, string | undefined, number, string, boolean] | undefined {
  if (event.type !== 'task-failed') return undefined;
  return [event.name, event.task, event.key, event.step, event.attempt, event.reason, event.isFinal];
}
