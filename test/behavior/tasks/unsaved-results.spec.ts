// A step's result that can't be saved makes its task stuck only if the task uses it.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { DurableTask, SwarmTask, SwarmWorker } from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';

let script: { effect(): unknown; use(result: Response): unknown; runs: number };

@SwarmWorker()
class Mailer {
  @SwarmTask() readonly job = new DurableTask(async (task) => {
    const result = await task.step('send', () => (script.runs++, script.effect()));
    script.use(result as Response);
    await task.sleep(1_000);
    return result;
  });

  @MessagePattern()
  start(): void {
    this.job.start(undefined, { key: 'mail' });
  }

  @MessagePattern()
  repeat(): boolean {
    return this.job.retry('mail', { repeat: true });
  }
}

async function start(use: typeof script.use, effect: () => unknown = () => new Response('sent')) {
  script = { effect, use, runs: 0 };
  const kit = await createTestWorker(Mailer, { logger: false });
  onTestFinished(() => kit.close());
  await kit.ref.call('start');
  const statuses = async () => {
    await kit.advance(2_000);
    return (await kit.tasks()).map(({ status }) => status);
  };
  return { kit, statuses };
}

it.each([() => new Response('sent'), () => ({ rows: [], parse() {} })])(
  "continues if it doesn't: %s",
  async (effect) => {
    const { statuses } = await start(() => {}, effect);
    expect([await statuses(), script.runs]).toEqual([[], 1]);
  },
);

it.each<[string, typeof script.use]>([
  ['reads it', ({ ok }) => ok],
  ['spreads it', (result) => Object.assign({}, result)],
  ['serializes it', (result) => JSON.stringify(result)],
])('is stuck if it %s, until the fixed step is repeated', async (_, use) => {
  const { kit, statuses } = await start(use);
  expect([await statuses(), script.runs]).toEqual([['stuck'], 1]);
  expect(JSON.stringify(await kit.tasks())).toContain('return the values that you need from the step');
  script.effect = () => ({ ok: true });
  await kit.ref.call('repeat');
  expect([await statuses(), script.runs]).toEqual([[], 2]);
});

it("is stuck if the result is an iterator, whose work hasn't happened", async () => {
  const { statuses } = await start(
    () => {},
    async function* () {},
  );
  expect(await statuses()).toEqual(['stuck']);
});
