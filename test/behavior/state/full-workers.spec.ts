import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { OnHandoff, SwarmList, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { startCluster } from '../support/readers.js';

const LIMIT = 128 * 1024;

async function fullWorker() {
  const reasons: string[] = [];
  @SwarmWorker({ inbox: true })
  class Archive {
    @SwarmState() text = '';
    @SwarmState() starts = new SwarmList<string>();

    onWorkerStart() {
      this.starts.push('x');
    }

    @MessagePattern('write')
    write(length: number) {
      this.text = 'x'.repeat(length);
      return this.starts.length;
    }

    @OnHandoff('die')
    die(reason: string) {
      reasons.push(reason);
    }
  }
  const nodes = await startCluster(3, [Archive], { maxPayloadBytes: LIMIT });
  const ref = nodes.registry(0).ref(nodes.nameOn(1), Archive);
  const { bytes } = await ref.call('write', LIMIT).catch((error) => error);
  await ref.call('write', 2 * LIMIT - bytes);
  return { ...nodes, ref, reasons };
}

it('moves a full worker whose start adds to its state', async () => {
  const { cluster, ref, reasons } = await fullWorker();
  await cluster.stop(1);
  expect([await ref.call('write', 0), reasons]).toEqual([2, ['drained']]);
});

it('deletes a full worker that must first save its ending', async () => {
  const { registry, ref } = await fullWorker();
  expect(await registry(0).unregister(ref)).toBe(true);
});

it('names the configured limit for a state that is far too large', async () => {
  const { ref } = await fullWorker();
  await expect(ref.call('write', 20 * LIMIT)).rejects.toMatchObject({ maxBytes: LIMIT });
});
