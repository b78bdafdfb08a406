// A write of a stored worker's groups times out, and reaches the database after a later change.
import { expect, it } from 'vitest';
import { DEFAULT_SUPERVISION } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { backendOf, NAME, startNotebook, storedGroups } from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

const OPTIONS = { isStored: true, supervision: { ...DEFAULT_SUPERVISION, maxRestarts: 100 } };

/** Holds up a node's next save until the returned function is called. */
function holdNextSave(node: SimulatedNode): () => void {
  const backend = backendOf(node);
  const save = backend.save.bind(backend);
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  backend.save = (...request) => {
    backend.save = save;
    return released.then(() => save(...request));
  };
  return release;
}

async function expectBothJoins(
  { swarm, host, third }: Awaited<ReturnType<typeof startNotebook>>,
  duringWrite?: () => Promise<void>,
): Promise<void> {
  await swarm.advance(200);
  const release = holdNextSave(host);
  const joined = third.kernel.joinGroup('first', NAME);
  await swarm.advance(50);
  await duringWrite?.();
  await swarm.settle(joined);
  await swarm.settle(third.kernel.joinGroup('later', NAME));
  release();
  await swarm.advance(50);
  expect(storedGroups(swarm)).toEqual(['first', 'later']);
}

it("keeps a running worker's later change", async () => expectBothJoins(await startNotebook(OPTIONS)));

it('keeps a change that was made while the save was queued', async () => {
  const { swarm, host } = await startNotebook(OPTIONS);
  await swarm.advance(200);
  const release = holdNextSave(host);
  await swarm.settle(Promise.all(['first', 'later'].map((group) => host.kernel.joinGroup(group, NAME))));
  release();
  await swarm.advance(50);
  expect(storedGroups(swarm)).toEqual(['first', 'later']);
});
