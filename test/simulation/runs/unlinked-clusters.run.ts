// Two nodes share a store, but can't link. Only callers may take workers from each other, and reads must not stay stale.
import { ListCalls } from '../harness/list-calls.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const OVERLAP_MS = 6_000;

/** The seed decides whether the nodes have discovery, and whether the second one crashes or leaves in the end. */
export function unlinkedClusters(seed: number): Promise<Outcome> {
  const swarm = new SimulatedSwarm({
    seed,
    seeds: 0,
    hasDatabase: true,
    hasStorePeers: seed % 2 === 0,
    definitions: (app) => storedLists(app, { retryCalls: true }),
  });
  const calls = new ListCalls(swarm);
  const violations: string[] = [];
  const send = async (...call: Parameters<ListCalls['send']>): Promise<void> => {
    const reply = await swarm.settle(calls.send(...call));
    if (reply instanceof Error) violations.push(`unlinked clusters: a call failed: ${reply.message}`);
  };
  const expectOn = ({ key }: SimulatedNode, name: string): void => {
    const hosts = swarm
      .ownRows(name)
      .map(({ node }) => node)
      .join();
    if (hosts !== key) violations.push(`unlinked clusters: "${name}" is on [${hosts}] instead of ${key}`);
  };
  const run = async (): Promise<void> => {
    await swarm.form(1);
    const old = swarm.nodes[0]!;
    for (const name of ['taken', 'read']) await send(old, name, 'append');
    const { node: next, started } = swarm.boot();
    swarm.network.cut(old.key, next.key);
    await swarm.settle(started.then(() => next.kernel.ready({})));
    for (let count = 0; count < 5; count++) {
      await send(next, 'due on the new node', 'remind');
      await send(old, 'due on the old node', 'remind');
    }
    await send(next, 'taken', 'append');
    await swarm.advance(OVERLAP_MS);
    expectOn(old, 'due on the old node');
    expectOn(next, 'due on the new node');
    expectOn(next, 'taken');
    for (let count = 0; count < 10; count++) {
      await send(next, 'read', 'append');
      await send(old, 'read', 'read');
    }
    for (const [node, other] of [
      [old, next],
      [next, old],
    ] as const)
      if (!node.kernel.monitor.vitals().strangers?.includes(other.key))
        violations.push(`unlinked clusters: ${node.key} doesn't report ${other.key}`);
    if (seed % 4 < 2) swarm.crash(next);
    else await swarm.settle(swarm.stop(next));
    await swarm.advance(seed % 4 < 2 ? OVERLAP_MS : 1_500);
    expectOn(old, 'taken');
    violations.push(...calls.violations);
  };
  return outcomeOf(swarm, { violations, run });
}
