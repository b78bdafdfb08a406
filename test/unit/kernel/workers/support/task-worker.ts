import { expect } from 'vitest';
import { DurableTask } from '../../../../../lib/kernel/workers/api/durable-task.js';
import type { SwarmContext } from '../../../../../lib/kernel/workers/api/swarm-context.js';
import type { TaskContext } from '../../../../../lib/kernel/workers/api/task-context.interface.js';
import type { WorkerDefinition } from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { ErrorSource } from '../../../../../lib/kernel/workers/handlers/error-listener.js';
import { isSavedTask, type SavedTask } from '../../../../../lib/kernel/workers/tasks/saved-task.js';
import { type Account, durableAccount } from './durable-worker.js';

export interface Clerk extends Account {
  readonly job: DurableTask<unknown>;
}

export type Job = (task: TaskContext, clerk: Clerk, data: unknown) => Promise<unknown>;
type Handler = (clerk: Clerk, ctx: SwarmContext) => unknown;

/** Long enough for every save that can follow from a message, and shorter than the first backoff. */
export const SETTLE_MS = 100;

/** A durable worker in virtual time with the task field `job`. Assign `code.job` to deploy another version. */
export async function clerkWith(
  job: Job,
  more: Partial<WorkerDefinition> = {},
  others: Parameters<typeof durableAccount>[0] = {},
) {
  const code = { job };
  const handlers: Handler[] = [];
  const reported: Array<{ readonly error: unknown } & ErrorSource> = [];
  const create = (): Clerk => {
    const run = new DurableTask<unknown>((task, data) => code.job(task, clerk, data));
    const clerk: Clerk = { checking: 100, savings: 0, log: [], job: run };
    return clerk;
  };
  const worker = await durableAccount(
    { ...others, run: (clerk, _, ctx) => handlers.shift()!(clerk as Clerk, ctx) },
    { create, tasks: [{ key: 'job', name: 'job' }], ...more },
    { onError: (error, source) => void reported.push({ error, ...source }) },
  );
  /** Sends a message that runs `handler`. */
  const post = (handler: Handler) => {
    handlers.push(handler);
    return worker.send('run');
  };
  /** Like `post`, but lets the worker settle, and returns the outcome. */
  const run = async (handler: Handler) => {
    const outcome = post(handler);
    await worker.advance(SETTLE_MS);
    return outcome;
  };
  return {
    ...worker,
    code,
    reported,
    post,
    run,
    /** Runs `handler` as a reminder. */
    remind: (handler: Handler) =>
      run((_, ctx) => {
        handlers.push(handler);
        ctx.worker.remind('run', { inMs: 0 });
      }),
    begin: async (data?: unknown, key = 'k') =>
      expect(await run((clerk) => clerk.job.start(data, { key }))).toEqual({ value: true }),
    tasks: () => worker.host.tasksOf('lamp'),
    savedTasks: () =>
      (worker.saved()['@reminders'] ?? []).filter(({ pattern }) => pattern !== 'run') as SavedTask[],
    /** The saved operations of all tasks, wherever they are. */
    savedOperations: () => {
      const { '@reminders': tasks = [], '@swarm.journals': entries } = worker.saved();
      const short = tasks
        .filter(isSavedTask)
        .flatMap(({ data }) => (data.entries ? [] : data.steps.slice(1)));
      return [...short, ...(entries?.values() ?? [])];
    },
    reasons: () => worker.taskFailures.map(({ reason }) => reason),
  };
}
