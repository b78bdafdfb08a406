// Without a store, a worker that isn't running has its groups only in its row, which can meet an outdated one.
import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import { failRepeatedly, NAME, partsOf, startNotebook } from '../harness/notebook.js';

describe('a quorum worker that joined a group during a move', () => {
  async function joinDuringMove(failures: number) {
    let isHanging = false;
    const notebook = await startNotebook({
      isReplicated: true,
      strategy: staticQuorumRing({ size: 3 }),
      supervision: { restart: 'permanent', maxRestarts: 0, withinMs: 1 },
      start: () => (isHanging ? new Promise(() => undefined) : undefined),
    });
    const { swarm, host, third, until } = notebook;
    const { rows, index } = partsOf(host);
    await failRepeatedly(notebook, failures);
    await until(() => rows.get(NAME)!.isRunning);
    isHanging = true;
    const target = swarm.boot(7004).node;
    await until(() => index.hasSeveralRows(NAME));
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    isHanging = false;
    return { ...notebook, target };
  }

  it('stays a member if both nodes lose the quorum', async () => {
    const { swarm, host, successor, third } = await joinDuringMove(0);
    for (const node of [successor, third]) swarm.crash(node);
    await swarm.advance(15_000);
    for (const port of [7001, 7002]) swarm.boot(port);
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(['g']);
  });

  it('stays a member if it fails and the target crashes', async () => {
    const { swarm, host, target } = await joinDuringMove(6);
    const { supervisor, rows } = partsOf(host);
    supervisor.requestFailure(NAME, rows.get(NAME)!.fence, new Error('it failed'));
    swarm.crash(target);
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(['g']);
  });
});
