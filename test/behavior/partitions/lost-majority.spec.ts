import { expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { KernelSwarm, workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';

it('recovers from a lost majority only after a full cluster restart, as the log advises', async () => {
  const types = [workerType('Once', { strategy: staticQuorumRing({ size: 2 }) })];
  const swarm = new KernelSwarm();
  const [survivor, ...lost] = await swarm.form(3, { types });
  await swarm.scheduler.advance(5_000);
  for (const node of lost) swarm.crash(node);
  await swarm.scheduler.advance(10_000);
  const ports = [7_100, 7_101];
  for (const port of ports) swarm.boot({ types, port });
  await swarm.scheduler.advance(20_000);
  expect(swarm.nodes.map(({ kernel }) => kernel.inspect().withoutQuorum)).toEqual([
    ['Once'],
    ['Once'],
    ['Once'],
  ]);
  for (const { logger } of swarm.nodes)
    expect(logger.lines.join('\n')).toMatch(
      /ERROR Once: no workers run on .* do a full cluster restart, including clients/,
    );
  // A rolling restart doesn't help.
  swarm.crash(survivor!);
  swarm.boot({ types, port: 7_000 });
  await swarm.scheduler.advance(30_000);
  expect(swarm.nodes.map(({ kernel }) => kernel.inspect().withoutQuorum)).toEqual([
    ['Once'],
    ['Once'],
    ['Once'],
  ]);
  for (const node of [...swarm.nodes]) swarm.crash(node);
  for (const port of [7_000, ...ports]) swarm.boot({ types, port });
  await swarm.scheduler.advance(20_000);
  expect(swarm.nodes.map(({ kernel }) => kernel.inspect().withoutQuorum)).toEqual([[], [], []]);
});
