// Written against 0.5.0. Never changed: see the README of the folder above.
import {
  DurableTask,
  type PendingTask,
  StepFailedError,
  type StepFailure,
  type StepLimit,
  type StepOptions,
  SwarmOutput,
  SwarmTask,
  SwarmWorker,
  type TaskContext,
  TaskOutput,
} from 'nestjs-swarm';

const limit: StepLimit = { key: 'model', max: 4 };
const patient: StepOptions<string> = {
  retry: (error, attempt) => error instanceof Error && attempt * 1_000,
  recover: async ({ idempotencyKey }) => idempotencyKey,
  interruptible: true,
  limit,
};

async function* words(signal: AbortSignal): AsyncGenerator<string> {
  signal.throwIfAborted();
  yield 'word';
}

@SwarmWorker()
export class Agent {
  @SwarmOutput() readonly answer = new TaskOutput<string>();

  @SwarmTask({ version: 2 })
  readonly reply = new DurableTask((task, question: string) => this.think(task, question));

  repair(key: string): [boolean, boolean, Array<[string | undefined, number | undefined, boolean]>] {
    const pending: PendingTask[] = [...this.reply.pending(), ...this.reply.pending(key)];
    const summary = pending.map(
      ({ reason, version, status }): [string | undefined, number | undefined, boolean] => [
        reason,
        version,
        status === 'stuck',
      ],
    );
    return [this.reply.retry(), this.reply.retry(key, { repeat: true }), summary];
  }

  private async think(task: TaskContext, question: string): Promise<void> {
    await task.update('open', () => this.answer.open(question));
    try {
      const [note]: [string, void] = await Promise.all([
        task.step('search', ({ attempt }) => `${attempt} ${task.version}`, patient),
        task.step('model', (step) => this.answer.pipe(step, words(task.signal), { onRetry: 'again' })),
      ]);
      await task.update('note', () => this.answer.write(note, this.answer.read().join()));
    } catch (error) {
      if (!(error instanceof StepFailedError)) throw error;
      const { name, code, status }: StepFailure = error.failure;
      await task.update('failed', () => this.answer.write(`${name} ${code} ${status}`));
    }
    await task.update('close', () => this.answer.isOpen && this.answer.close('done'));
  }
}
