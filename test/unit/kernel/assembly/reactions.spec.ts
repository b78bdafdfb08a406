import { expect, it, vi } from 'vitest';
import { KernelSwarm } from './support/kernel-swarm.js';

it('notifies every component that has a nodeUnlinked method, once', async () => {
  const swarm = new KernelSwarm();
  const [a, b] = await swarm.form(2);
  const assembly = a!.kernel['assembly']!;
  const listeners = Object.values(assembly).filter((component) => component?.nodeUnlinked);
  expect(listeners).toEqual(expect.arrayContaining([assembly.drain, assembly.replicaSender]));
  const spies = listeners.map((listener) => vi.spyOn(listener, 'nodeUnlinked'));
  const { id } = b!.kernel.self;
  swarm.crash(b!);
  await swarm.until(() => a!.kernel.nodes().length === 1);
  expect(spies.map((spy) => spy.mock.calls)).toEqual(listeners.map(() => [[id]]));
});
