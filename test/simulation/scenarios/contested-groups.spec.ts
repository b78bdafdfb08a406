// Of two starts, the older one wins and takes group changes, but only until the other one is running.
import { expect, it } from 'vitest';
import { failRepeatedly, NAME, startNotebook } from '../harness/notebook.js';

it.each([false, true])(
  "keeps the group changes of a conflict's loser (replicated: %s)",
  async (isReplicated) => {
    let hangs = false;
    const starts: Array<() => void> = [];
    const start = () => (hangs ? new Promise<void>((resolve) => starts.push(resolve)) : undefined);
    const notebook = await startNotebook({ isReplicated, start });
    const { swarm, host, third, until } = notebook;
    await swarm.settle(third.kernel.joinGroup('old', NAME));
    hangs = true;
    await failRepeatedly(notebook, 1);
    await until(() => starts.length === 1);
    swarm.pause(host);
    await until(() => starts.length === 2);
    hangs = false;
    swarm.resume(host);
    await swarm.settle(
      Promise.all([host.kernel.joinGroup('new', NAME), host.kernel.leaveGroup('old', NAME)]),
    );
    starts[1]!();
    await swarm.advance(20_000);
    expect(swarm.ownRows(NAME)).toHaveLength(1);
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['new']);
  },
);
