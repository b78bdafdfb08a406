// A caller makes opposite changes without awaiting the first one. If that one is retried, it must not undo the second.
import { expect, it, vi } from 'vitest';
import { FrameKind } from '../../../lib/protocol/frame.js';
import {
  backendOf,
  failRepeatedly,
  NAME,
  partsOf,
  startNotebook,
  storedGroups,
} from '../harness/notebook.js';

it.each([
  ['host', 'restart'],
  ['host', 'drain'],
  ['third', 'restart'],
  ['third', 'drain'],
] as const)("keeps the join() that follows the %s's no-op leave() in a %s", async (caller, event) => {
  const notebook = await startNotebook({ isStored: true });
  const { swarm, host, third } = notebook;
  await swarm.settle(third.kernel.joinGroup('other', NAME));
  await swarm.advance(10_000);
  const client = backendOf(host);
  const find = client.find.bind(client);
  vi.spyOn(client, 'find').mockImplementationOnce(async (...request) => {
    await new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.now + 100, resolve));
    return find(...request);
  });
  const { kernel } = notebook[caller];
  const changes = Promise.all([kernel.leaveGroup('a', NAME), kernel.joinGroup('a', NAME)]);
  await swarm.advance(25);
  void (event === 'restart' ? third.kernel.restart(NAME) : host.kernel.stop());
  await swarm.settle(changes);
  await swarm.advance(5_000);
  expect(storedGroups(swarm)).toEqual(['other', 'a']);
});

it.each([0, 5, 15])("keeps the order of a resuming host's own changes, %i ms apart", async (gapMs) => {
  for (let seed = 1; seed <= 10; seed++) {
    const notebook = await startNotebook(
      { isStored: true },
      { seed, nodesAt: (port) => ({ hosting: port === 7000 }) },
    );
    const { swarm, host } = notebook;
    await swarm.advance(10_000);
    await failRepeatedly(notebook, 4);
    swarm.pause(host);
    await swarm.advance(3_100);
    swarm.resume(host);
    const joined = host.kernel.joinGroup('a', NAME);
    if (gapMs) await swarm.advance(gapMs);
    await swarm.settle(Promise.all([joined, host.kernel.leaveGroup('a', NAME)]));
    expect(storedGroups(swarm), `seed ${seed}`).toEqual([]);
  }
});

it('retries a change whose reversal has failed', async () => {
  const { swarm, third } = await startNotebook({ isStored: true });
  const { transport } = partsOf(third);
  const send = transport.send.bind(transport);
  let isFirst = true;
  vi.spyOn(transport, 'send').mockImplementation((to, frame) => {
    if (frame.kind !== FrameKind.ChangeGroup) return send(to, frame);
    if (!frame.joins) throw new Error('the frame was refused');
    if (!isFirst) return send(to, frame);
    isFirst = false;
    return 'unlinked';
  });
  const changes = [third.kernel.joinGroup('a', NAME), third.kernel.leaveGroup('a', NAME)];
  const [joined, left] = await swarm.settle(Promise.allSettled(changes));
  expect([joined!.status, left!.status, storedGroups(swarm)]).toEqual(['fulfilled', 'rejected', ['a']]);
});

it('keeps the order of changes that wake their worker', async () => {
  const { swarm, third, until } = await startNotebook({ isStored: true, idleMs: 1_000 });
  await until(() => swarm.visibleRow(third, NAME) === undefined);
  const { registrar } = partsOf(third);
  const awaitRow = registrar.awaitRow.bind(registrar);
  vi.spyOn(registrar, 'awaitRow').mockImplementationOnce(async (...request) => {
    await awaitRow(...request);
    await new Promise<void>((resolve) => third.runtime.after(50, resolve));
  });
  await swarm.settle(Promise.all([third.kernel.joinGroup('a', NAME), third.kernel.leaveGroup('a', NAME)]));
  expect(storedGroups(swarm)).toEqual([]);
});

it("doesn't let a failed activation's running save undo a later change", async () => {
  const notebook = await startNotebook({ isStored: true });
  const { swarm, host, third, successor } = notebook;
  await failRepeatedly(notebook, 3);
  await notebook.call('read');
  const client = backendOf(host);
  const save = client.save.bind(client);
  vi.spyOn(client, 'save').mockImplementationOnce(async (...request) => {
    await new Promise<void>((resolve) => host.runtime.after(200, resolve));
    return save(...request);
  });
  const joined = third.kernel.joinGroup('a', NAME);
  await swarm.advance(20);
  await failRepeatedly(notebook, 1);
  await swarm.settle(joined);
  await swarm.settle(successor.kernel.leaveGroup('a', NAME));
  await swarm.advance(10_000);
  expect(storedGroups(swarm)).toEqual([]);
});
