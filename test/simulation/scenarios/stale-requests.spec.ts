// A node resumes from a pause, and handles a request before its failure detector has noticed the stall.
import { describe, expect, it } from 'vitest';
import { NAME, startNotebook } from '../harness/notebook.js';

/** Leaves a request to register the worker in its paused owner's socket. Another node then starts the worker. */
async function registerDuringPause(isStored: boolean) {
  const seen = { starts: 0 };
  const notebook = await startNotebook({
    isStored,
    isReplicated: !isStored,
    start(instance, worker) {
      const { notes } = instance as { notes: string[] };
      seen.starts++;
      if (notes.length === 0) notes.push('initial');
      return worker.save();
    },
  });
  const { swarm, host, third, call } = notebook;
  await swarm.settle(third.kernel.unregister(NAME));
  await swarm.advance(1_000);
  swarm.pause(host);
  await swarm.settle(third.kernel.register(NAME, 'Notebook', undefined, { timeoutMs: 60_000 }));
  await call('add', 'acknowledged');
  await swarm.advance(1_000);
  const resumeSocketsFirst = (): void => {
    swarm.network.resume(host.key);
    swarm.resume(host);
  };
  return { ...notebook, seen, resumeSocketsFirst };
}

const NOTES = ['initial', 'acknowledged'];

describe('a resumed node', () => {
  it("doesn't start a worker that has been unregistered", async () => {
    const { swarm, third, seen, resumeSocketsFirst } = await registerDuringPause(false);
    await swarm.settle(third.kernel.unregister(NAME));
    seen.starts = 0;
    resumeSocketsFirst();
    await swarm.advance(15_000);
    expect(seen.starts).toBe(0);
  });

  it("doesn't report the worker as missing", async () => {
    const { host, call, resumeSocketsFirst } = await registerDuringPause(false);
    resumeSocketsFirst();
    expect(await call('read', undefined, host)).toEqual(NOTES);
  });

  it("doesn't take a stored worker's row from its host", async () => {
    const { swarm, call, resumeSocketsFirst } = await registerDuringPause(true);
    resumeSocketsFirst();
    await swarm.advance(5);
    expect(await call('read')).toEqual(NOTES);
  });

  it("doesn't replace the state of a worker whose host has just crashed", async () => {
    const { swarm, successor, call, alarms, resumeSocketsFirst } = await registerDuringPause(false);
    swarm.crash(successor);
    resumeSocketsFirst();
    await swarm.advance(5);
    expect([await call('read'), alarms()]).toEqual([NOTES, []]);
  });
});
