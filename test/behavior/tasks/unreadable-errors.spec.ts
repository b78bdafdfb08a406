import { expect, it } from 'vitest';
import { DurableTask, SwarmTask, SwarmWorker } from '../../../lib/index.js';
import { startCluster } from '../support/readers.js';

@SwarmWorker()
class Download {
  @SwarmTask() readonly job = new DurableTask((task) =>
    task.step(
      'fetch',
      ({ attempt }) => {
        if (attempt === 1) throw Object.create(DOMException.prototype);
        return attempt;
      },
      { retry: () => 0 },
    ),
  );

  onWorkerStart() {
    this.job.start(undefined, { key: 'k', keepMs: 60_000 });
  }
}

it("retries a step whose error's getters throw", async () => {
  const download = await (await startCluster(1, [Download])).registry(0).register('download', Download);
  expect(await download.result('job', 'k')).toBe(2);
});
