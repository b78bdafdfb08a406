import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../../../lib/index.js';
import { SwarmTestCluster } from '../../../../../lib/testing/index.js';

@SwarmWorker()
class Document {
  @SwarmState() text = '';

  @MessagePattern('append')
  append(@Payload() characters: number): number {
    return (this.text += 'x'.repeat(characters)).length;
  }
}

it('replicates a multi-megabyte state, and warns about its size once', async () => {
  const warnings: string[] = [];
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot(options)],
      providers: [Document],
    }),
    logger: { log: vi.fn(), error: vi.fn(), warn: (text: string) => warnings.push(text) },
  });
  onTestFinished(() => cluster.close());
  const refOn = (node: number) => cluster.app(node).get(SwarmRegistry).ref('book', Document);
  const sizeWarnings = () => warnings.filter((text) => text.includes('MiB'));
  await refOn(0).call('append', 900_000);
  expect(sizeWarnings()).toEqual([]);
  await refOn(0).call('append', 1_200_000);
  await refOn(0).call('append', 1);
  expect(sizeWarnings()).toEqual([
    expect.stringMatching(/Document "book" is 2\.0 MiB, and every change sends all of it to its replicas/),
  ]);
  const host = refOn(0).node?.startsWith('node-1') ? 0 : 1;
  await cluster.kill(host);
  await cluster.settled();
  expect(await refOn(1 - host).call('append', 0)).toBe(2_100_001);
});
