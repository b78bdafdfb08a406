import { EMPTY } from 'rxjs';
import { describe, expect, it, vi } from 'vitest';
import { StepFailedError } from '../../../../../lib/common/errors/index.js';
import { seededRandom } from '../../../../../lib/common/runtime/virtual-runtime.js';
import type {
  StepContext,
  StepOptions,
} from '../../../../../lib/kernel/workers/api/task-context.interface.js';
import { TASK_ACTION } from '../../../../../lib/kernel/workers/tasks/task-actions.js';
import { never } from '../support/host.js';
import { clerkWith, type Job, SETTLE_MS } from '../support/task-worker.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

const failing = (properties?: object) => (): never => {
  throw Object.assign(new Error('down'), properties);
};

class Completion {
  parts = ['Hello'];
  get text() {
    return this.parts[0];
  }
}

describe('retries', () => {
  /** Returns the time between the first two attempts of each of many tasks. */
  async function delaysWith(options?: StepOptions): Promise<number[]> {
    const first = new Map<string, number>();
    const delays: number[] = [];
    const worker = await clerkWith((task) => {
      const attempt = ({ attempt: number }: StepContext): void => {
        const now = worker.runtime.now();
        if (number > 1) return void delays.push(now - first.get(task.key)!);
        first.set(task.key, now);
        return failing()();
      };
      return task.step('call', attempt, options);
    });
    vi.spyOn(worker.runtime, 'random').mockImplementation(seededRandom(1));
    await worker.run(({ job }) => Array.from({ length: 40 }, () => job.start(0)));
    await worker.advance(2 * HOUR);
    expect(delays).toHaveLength(40);
    return delays;
  }

  it.each<[string, StepOptions['retry'], number, number]>([
    ['no retry function', undefined, 500, 1_000],
    ['true', () => true, 500, 1_000],
    ['NaN', () => NaN, 500, 1_000],
    ['a retry function that throws', failing(), 500, 1_000],
    ['a retry function that rejects', (async () => failing()()) as never, 500, 1_000],
    ['two minutes', () => 2 * MINUTE, 2 * MINUTE, 2.5 * MINUTE],
  ])('spreads the retries out with %s', async (_, retry, least, most) => {
    const delays = await delaysWith({ retry });
    expect(Math.min(...delays)).toBeGreaterThanOrEqual(least);
    expect(Math.max(...delays)).toBeLessThanOrEqual(most + 10);
    expect(Math.max(...delays) - Math.min(...delays)).toBeGreaterThan((most - least) / 2);
  });

  it('waits an hour at most', async () => {
    for (const delay of await delaysWith({ retry: () => Infinity })) expect(delay).toBeCloseTo(HOUR, -2);
  });

  it("keeps a delay through a restart, and doesn't count the restart as an attempt", async () => {
    const attempts: number[] = [];
    const worker = await clerkWith((task) =>
      task.step('call', ({ attempt }) => attempts.push(attempt) && failing()(), { retry: () => 20 * MINUTE }),
    );
    await worker.begin();
    await worker.crash();
    await worker.advance(19 * MINUTE);
    expect([attempts, worker.tasks()]).toMatchObject([[1], [{ status: 'retrying', reason: 'down' }]]);
    await worker.advance(7 * MINUTE);
    expect(attempts).toEqual([1, 2]);
  });

  it.each([
    [
      { status: 400, code: 'bad_card' },
      { name: 'Error', status: 400, code: 'bad_card' },
    ],
    [
      { statusCode: 404, code: 7 },
      { name: 'Error', status: 404, code: 7 },
    ],
    [
      { name: 'AxiosError', response: { status: 409 } },
      { name: 'AxiosError', status: 409 },
    ],
  ])('throws StepFailedError if retry returns false, with the details of %j', async (properties, failure) => {
    const errors: unknown[] = [];
    const worker = await clerkWith(async (task) => {
      await task
        .step('pay', failing(properties), { retry: () => false })
        .catch((error) => errors.push(error));
      await task.sleep(10);
    });
    await worker.begin();
    expect(errors).toEqual([1, 2].map(() => new StepFailedError('pay', 'down', failure)));
  });

  it("aborts a failed attempt's signal, so that its other requests don't overlap with the retry", async () => {
    const signals: AbortSignal[] = [];
    const worker = await clerkWith((task) =>
      task.step('call', ({ signal }) => signals.push(signal) && failing()()),
    );
    await worker.begin();
    expect(signals.map(({ reason }) => reason?.cause)).toEqual(['interrupted']);
  });

  it('applies attempts whatever retry returns', async () => {
    const effect = vi.fn(failing());
    const worker = await clerkWith((task) => task.step('pay', effect, { retry: () => 0, attempts: 3 }));
    await worker.begin();
    expect([effect.mock.calls.length, worker.savedTasks()]).toEqual([3, []]);
  });
});

describe('a step that has run, but has no saved result', () => {
  const LARGE = 'x'.repeat(200_000);
  const effects: Record<string, (task: Parameters<Job>[0]) => unknown> = {
    "can't be serialized": () => never,
    'is an Observable': () => EMPTY,
    'exceeds the limit of a task': () => LARGE + LARGE,
    'exceeds the limit of the state': () => LARGE,
    'waits for a nested step': (task) => task.step('inner', () => 1),
  };

  async function stuck(kind: string, options?: StepOptions<unknown>) {
    const keys: string[] = [];
    const job =
      (effect: () => unknown, more?: StepOptions<unknown>): Job =>
      async (task, clerk) => {
        const result = await task
          .step('post', ({ idempotencyKey }) => keys.push(idempotencyKey) && effect(), more)
          .catch(() => 'compensated');
        await task.update('log', () => clerk.log.push(result));
      };
    const worker = await clerkWith((task, clerk) =>
      job(() => effects[kind]!(task), { attempts: 1, ...options })(task, clerk, undefined),
    );
    await worker.run((clerk) => void (clerk.notes = 'x'.repeat(1_000_000)));
    await worker.begin();
    return { ...worker, keys, job };
  }

  it("says that an Observable's request may be missing", async () => {
    const worker = await stuck('is an Observable');
    expect(worker.tasks()).toMatchObject([
      { reason: expect.stringContaining('lastValueFrom(), and retry the task with repeat') },
    ]);
  });

  it.each(Object.keys(effects))('neither repeats nor compensates a step whose result %s', async (kind) => {
    const worker = await stuck(kind);
    expect(worker.savedTasks()[0]!.data.open).toMatchObject([{ failure: { isStuck: true } }]);
    await worker.crash();
    await worker.advance(HOUR);
    expect([worker.keys.length, worker.saved().log]).toEqual([1, []]);
    const reason = expect.stringContaining('the step "post" has run, but has no saved result');
    expect(worker.tasks()).toMatchObject([{ status: 'stuck', step: 'post', reason }]);
    expect(worker.taskFailures.length).toBeGreaterThan(12);
    expect(worker.taskFailures.length).toBeLessThan(27);
    for (const failure of worker.taskFailures) expect(failure).toMatchObject({ isStuck: true, reason });
    expect([
      worker.reported.length,
      worker.logger.lines.filter((line) => line.includes('ERROR')).length,
    ]).toEqual([1, 1]);
  });

  it('continues with the result of recover, which is retried whatever attempts says', async () => {
    const recover = vi.fn<() => string>().mockImplementationOnce(failing()).mockReturnValue('found');
    const worker = await stuck("can't be serialized", { recover });
    await worker.advance(6 * MINUTE);
    expect([worker.keys.length, worker.saved().log, worker.savedTasks()]).toEqual([1, ['found'], []]);
  });

  it('runs again, with the same key, only if it is retried with repeat', async () => {
    const worker = await stuck("can't be serialized");
    worker.code.job = worker.job(() => 'fixed');
    expect(await worker.run(({ job }) => job.retry())).toEqual({ value: true });
    expect([worker.keys.length, worker.tasks()]).toMatchObject([1, [{ status: 'stuck' }]]);
    await worker.run(({ job }) => job.retry('k', { repeat: true }));
    expect([worker.keys, worker.saved().log]).toEqual([Array(2).fill(worker.keys[0]), ['fixed']]);
  });

  it.each([0, 1, 2, 3, 4])('runs again at once if repeat arrives %i ms into a replay', async (ms) => {
    const worker = await stuck("can't be serialized");
    worker.code.job = worker.job(() => 'fixed');
    await worker.crash();
    await worker.advance(ms);
    await worker.run(({ job }) => worker.wait(5).then(() => job.retry('k', { repeat: true })));
    expect(worker.saved().log).toEqual(['fixed']);
  });

  it("stays stuck if new code doesn't start the step", async () => {
    const worker = await stuck("can't be serialized");
    const effect = vi.fn();
    for (const job of [(task) => task.step('renamed', effect), async () => undefined] satisfies Job[]) {
      worker.code.job = job;
      await worker.run((clerk) => clerk.job.retry());
      expect(worker.reasons().at(-1)).toContain('but the step "post" has already run');
    }
    expect([effect.mock.calls, worker.savedTasks().length]).toEqual([[], 1]);
  });

  it("keeps a step's result if another task's update rolls their turn back", async () => {
    const effect = vi.fn(() => Promise.resolve('paid'));
    const worker = await clerkWith(async (task, clerk, isGrowing) => {
      if (isGrowing) return task.update('grow', () => void clerk.log.push('x'.repeat(600_000)));
      const result = await task.step('pay', () => Promise.resolve().then(effect));
      return task.update('log', () => clerk.log.push(result));
    });
    await worker.run((clerk) => void (clerk.notes = 'x'.repeat(600_000)));
    // The slow handler makes both requests wait for the same turn.
    worker.post(({ job }) => [job.start(true), job.start(false)]);
    await worker.scheduler.runUntil(
      () => worker.savedTasks().length > 0 && effect.mock.calls.length > 0,
      100,
    );
    await worker.advance(10_000);
    expect([effect.mock.calls.length, worker.saved().log]).toEqual([1, ['paid']]);
  });
});

describe('a result with getters', () => {
  it('makes the task stuck if it reads one, even if it catches the error, and continues with new code', async () => {
    const effect = vi.fn(() => new Completion());
    const reading =
      (read: (result: Completion) => unknown): Job =>
      async (task, clerk) => {
        const text = await task
          .step('model', effect)
          .then(read)
          .catch(() => 'caught');
        await task.update('log', () => clerk.log.push(text));
      };
    const worker = await clerkWith(reading(({ text }) => text));
    await worker.begin();
    const reason = expect.stringMatching(/read "text" from .* a getter of Completion/);
    expect(worker.tasks()).toMatchObject([{ status: 'stuck', reason }]);
    worker.code.job = reading(({ parts }) => parts[0]);
    await worker.advance(5 * MINUTE);
    expect([worker.saved().log, effect.mock.calls.length]).toEqual([['Hello'], 1]);
  });

  it('runs the step again if it is retried with repeat', async () => {
    const worker = await clerkWith(async (task) => (await task.step('model', () => new Completion())).text);
    await worker.begin();
    worker.code.job = async (task, clerk) => {
      const text = await task.step('model', () => new Completion().text);
      await task.update('log', () => clerk.log.push(text));
    };
    await worker.run(({ job }) => job.retry('k', { repeat: true }));
    expect(worker.saved().log).toEqual(['Hello']);
  });

  it('repeats the step if the next step has read the getter', async () => {
    const sent: unknown[] = [];
    const sending =
      (model: () => Pick<Completion, 'text'>): Job =>
      async (task) => {
        const result = await task.step('model', model);
        await task.step('send', () => sent.push(result.text));
      };
    const worker = await clerkWith(sending(() => new Completion()));
    await worker.begin();
    await worker.advance(10 * MINUTE);
    worker.code.job = sending(() => ({ text: new Completion().text }));
    await worker.run(({ job }) => job.retry('k', { repeat: true }));
    expect([sent, worker.savedTasks()]).toEqual([['Hello'], []]);
  });

  it("doesn't repeat the step if the task is stuck for another reason", async () => {
    const effect = vi.fn(() => new Completion());
    const worker = await clerkWith((task) => task.step('model', effect).then(() => task.sleep(NaN)));
    await worker.begin();
    await worker.run(({ job }) => job.retry('k', { repeat: true }));
    expect([effect.mock.calls.length, worker.tasks()]).toMatchObject([1, [{ status: 'stuck' }]]);
  });

  it('warns once per class, also about a nested instance', async () => {
    const worker = await clerkWith((task) => task.step('model', () => ({ all: [new Completion()] })));
    await worker.run(({ job }) => [job.start(0), job.start(1)]);
    expect([worker.logger.lines, worker.savedTasks()]).toEqual([
      [expect.stringMatching(/WARN .* an instance of Completion, .*\(text\)/)],
      [],
    ]);
  });
});

describe('operating', () => {
  it('describes each task, and retries only those that fail', async () => {
    let isDown = true;
    const worker = await clerkWith(async (task, _, fails) => {
      await task.step('call', () => fails && isDown && failing()(), { retry: () => HOUR });
      await task.wait('go', { timeoutMs: 2 * HOUR });
    });
    await worker.begin(true, 'failing');
    await worker.begin(false, 'healthy');
    const pending = async () => (await worker.run(({ job }) => job.pending())).value;
    expect(await pending()).toEqual([
      {
        task: 'job',
        key: 'failing',
        status: 'retrying',
        step: 'call',
        attempts: 1,
        reason: 'down',
        at: expect.any(Date),
      },
      { task: 'job', key: 'healthy', status: 'waiting', step: 'go', attempts: 0, at: expect.any(Date) },
    ]);
    isDown = false;
    const retried = await worker.run(({ job }) =>
      ['healthy', 'missing', 'failing'].map((key) => job.retry(key)),
    );
    expect([retried.value, await pending()]).toMatchObject([
      [false, false, true],
      [{ status: 'waiting' }, { status: 'waiting' }],
    ]);
  });

  it('ends a quarantine', async () => {
    const effect = vi.fn(never);
    const worker = await clerkWith((task) => task.step('hang', effect));
    await worker.begin();
    for (let crashes = 0; crashes < 3; crashes++) await worker.crash().then(() => worker.advance(10_000));
    expect(worker.tasks()).toMatchObject([
      { status: 'quarantined', reason: expect.stringContaining('3 crashes') },
    ]);
    await worker.run(({ job }) => job.retry());
    expect([effect.mock.calls.length, worker.tasks()]).toMatchObject([
      4,
      [{ status: 'running', attempts: 0 }],
    ]);
  });

  it("confirms an operator's action only once it's saved", async () => {
    const worker = await clerkWith((task) => task.step('call', failing()));
    await worker.begin();
    const act = (action: string, key: string) =>
      worker.send(TASK_ACTION, { body: { value: { action, task: 'job', key } } });
    const outcomes = [act('cancel', 'other'), act('cancel', 'k')];
    await worker.scheduler.runUntil(() => 'value' in outcomes[1]!, SETTLE_MS);
    expect([outcomes, worker.savedTasks()]).toEqual([[{ value: false }, { value: true }], []]);
  });
});
