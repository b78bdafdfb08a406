// A write of a stored worker's groups times out, and reaches the database after a later change.
import { expect, it, vi } from 'vitest';
import { DEFAULT_SUPERVISION } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import {
  backendOf,
  failRepeatedly,
  NAME,
  partsOf,
  startNotebook,
  storedGroups,
} from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

const OPTIONS = { isStored: true, supervision: { ...DEFAULT_SUPERVISION, maxRestarts: 100 } };
/** After this many failures, a restart waits longer than a statement's timeout. */
const FAILURES = 8;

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

it('keeps the later change of a worker that awaits its restart', async () => {
  const notebook = await startNotebook(OPTIONS);
  await failRepeatedly(notebook, FAILURES);
  await expectBothJoins(notebook);
});

it('keeps the later change of a worker that fails during the write', async () => {
  const notebook = await startNotebook(OPTIONS);
  await failRepeatedly(notebook, FAILURES);
  await notebook.call('read');
  await expectBothJoins(notebook, () => failRepeatedly(notebook, 1));
});

it("keeps a starting worker's later change, and lets that start save", async () => {
  let started: Promise<void> | undefined;
  let finishStart!: () => void;
  const notebook = await startNotebook({ ...OPTIONS, start: () => started });
  const { rows } = partsOf(notebook.host);
  started = new Promise((resolve) => (finishStart = resolve));
  await failRepeatedly(notebook, 1);
  await expectBothJoins(notebook);
  const { fence } = rows.get(NAME)!;
  finishStart();
  expect(await notebook.call('add', 'second')).toEqual(['first', 'second']);
  expect(rows.get(NAME)!.fence).toBe(fence);
});

it.each(['before', 'after'])(
  "keeps a start's claim if its new token arrives %s the next save",
  async (when) => {
    let started: Promise<void> | undefined;
    let finishStart!: () => void;
    const notebook = await startNotebook({ ...OPTIONS, start: () => started });
    const { swarm, host, third, call, until } = notebook;
    const { rows } = partsOf(host);
    started = new Promise((resolve) => (finishStart = resolve));
    await failRepeatedly(notebook, 1);
    await swarm.advance(200);
    const { fence } = rows.get(NAME)!;
    const backend = backendOf(host);
    const claim = backend.claim.bind(backend);
    const save = vi.spyOn(backend, 'save').mockRejectedValueOnce(new Error('the connection was reset'));
    const joined = third.kernel.joinGroup('first', NAME);
    await until(() => save.mock.calls.length > 0);
    let release: (() => void) | undefined;
    backend.claim = (...request) => {
      if (release || request[1][0]!.name !== NAME) return claim(...request);
      return new Promise<void>((resolve) => (release = resolve)).then(() => claim(...request));
    };
    await until(() => release !== undefined);
    finishStart();
    if (when === 'before') release!();
    await swarm.settle(joined);
    release!();
    await swarm.advance(50);
    expect(await call('add', 'second')).toEqual(['first', 'second']);
    expect([rows.get(NAME)!.fence, storedGroups(swarm)]).toEqual([fence, ['first']]);
  },
);

it('keeps a change that was made while the save was queued', async () => {
  const { swarm, host } = await startNotebook(OPTIONS);
  await swarm.advance(200);
  const release = holdNextSave(host);
  await swarm.settle(Promise.all(['first', 'later'].map((group) => host.kernel.joinGroup(group, NAME))));
  release();
  await swarm.advance(50);
  expect(storedGroups(swarm)).toEqual(['first', 'later']);
});

it.each([
  ['after', false],
  ['during', true],
])("keeps a moving worker's change %s the write, and finishes the move", async (_, isOverlapping) => {
  let started: Promise<void> | undefined;
  let finishStart!: () => void;
  const { swarm, host, successor, third, call, until } = await startNotebook({
    ...OPTIONS,
    start: () => started,
  });
  started = new Promise((resolve) => (finishStart = resolve));
  const stopped = swarm.stop(host);
  await until(() => partsOf(successor).rows.get(NAME) !== undefined);
  await swarm.advance(200);
  const release = holdNextSave(host);
  const joined = third.kernel.joinGroup('first', NAME);
  await (isOverlapping ? swarm.advance(50) : swarm.settle(joined));
  await swarm.settle(Promise.all([joined, third.kernel.joinGroup('later', NAME)]));
  release();
  await swarm.advance(50);
  expect(storedGroups(swarm)).toEqual(['first', 'later']);
  finishStart();
  expect(await swarm.settle(stopped)).toMatchObject({ moved: 1 });
  expect(await call('add', 'second')).toEqual(['first', 'second']);
  expect(swarm.visibleRow(third, NAME)?.groups).toEqual(['first', 'later']);
});
