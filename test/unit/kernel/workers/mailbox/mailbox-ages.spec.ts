import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../../../lib/common/runtime/promise-with-resolvers.js';
import { KernelSwarm, workerType } from '../../assembly/support/kernel-swarm.js';

it("reports the age of each type's oldest waiting message, but not that of a due reminder", async () => {
  const swarm = new KernelSwarm();
  const gate = promiseWithResolvers<void>();
  const stuck = workerType('Stuck', {
    start: (_instance, context) => context.remind('hang', { inMs: 500 }),
    handler: () => ({ accepts: 'message', invoke: () => gate.promise }),
  });
  const { kernel } = (await swarm.form(1, { types: [stuck] }))[0]!;
  for (const name of ['a', 'b']) {
    await swarm.settle(kernel.register(name, 'Stuck', undefined, {}));
    kernel.cast(name, { pattern: 'hang', data: undefined });
  }
  await swarm.scheduler.advance(1_000);
  expect(kernel.monitor.mailboxAges()).toEqual(new Map());
  for (const name of ['b', 'a', 'b']) {
    kernel.cast(name, { pattern: 'hang', data: undefined });
    await swarm.scheduler.advance(10_000);
  }
  expect(kernel.monitor.mailboxAges().get('Stuck')).toBeCloseTo(30_000, -1);
  gate.resolve();
  await swarm.until(() => kernel.monitor.mailboxAges().size === 0);
});
