import type { Registrations } from './registrations.js';
import type { SimulatedNode, SimulatedSwarm } from './simulated-swarm.js';

/** The queues in `inspect()` that must be empty when the cluster is at rest. */
export const QUEUES_AT_REST = [
  'starts',
  'restarts',
  'moves',
  'arrivals',
  'conflicts',
  'questions',
  'waitingForAcks',
  'unsettledDead',
  'waitingForNames',
  'calls',
  'multiCalls',
  'parkedMessages',
] as const;

/** Returns the reasons why the cluster isn't at rest in a correct state, or an empty list if it is. */
export async function violationsAtRest(
  swarm: SimulatedSwarm,
  registrations: Registrations,
  nodes: number,
): Promise<string[]> {
  const { alive } = swarm;
  const found = alive.length >= nodes ? [] : [`membership: ${alive.length} of ${nodes} nodes are alive`];
  const quorumIsLost = isQuorumLost(alive);
  for (const node of alive) found.push(...unfinishedWorkOf(node, alive, quorumIsLost));
  if (found.length > 0) return found;
  found.push(...differences(alive));
  const names = registrations.names.filter((name) => !quorumIsLost || registrations.typeOf(name) !== 'Once');
  for (const name of names) found.push(...violationsOf(swarm, name, registrations));
  return found.length > 0 ? found : unanswered(swarm, names);
}

/**
 * Returns true if most voters were permanently replaced by nodes with new IDs. No node can then confirm that
 * the old voters have stopped, so quorum types can't run until a full cluster restart.
 */
export function isQuorumLost(alive: readonly SimulatedNode[]): boolean {
  const seen = alive.map(({ kernel }) => kernel.inspect());
  return (
    seen.every(({ missing }) => missing.length > 0) &&
    seen.every(({ leases }) => leases.every(({ leftMs }) => leftMs <= 0))
  );
}

/** Describes every node's state, for the log of a cluster that doesn't come to rest. */
export function* nodeStates(swarm: SimulatedSwarm, registrations: Registrations): IterableIterator<string> {
  for (const { kernel, key } of swarm.alive) {
    const { self, nodes, queues, moves, missing, leases } = kernel.inspect();
    const known = nodes.map(({ id, incarnation, status }) => `${id} ${incarnation} ${status}`);
    yield `${key} is ${self.status} in ${self.incarnation} and knows ${known.join(', ')}`;
    yield `${key} has ${JSON.stringify({ queues, moves, missing, leases })}`;
    for (const name of registrations.names) {
      const { status, node, fence, rivals, reason, misplaced, history } = kernel.explain(name);
      if (status === 'running' && rivals.length === 0 && !misplaced) continue;
      if (status === 'unknown' && registrations.expectedStateOf(name) !== 'present') continue;
      yield `${key} "${name}" ${registrations.expectedStateOf(name)} ${status} ${node} ${fence} ${JSON.stringify(rivals)}: ${reason} (${history.map(({ what }) => what).join('; ')})`;
    }
  }
}

/** Checks that a node sees all its peers as up and has no pending work. */
function unfinishedWorkOf(
  { kernel, key }: SimulatedNode,
  alive: readonly SimulatedNode[],
  quorumIsLost: boolean,
): string[] {
  const found: string[] = [];
  const up = new Set(
    kernel
      .nodes()
      .filter(({ status }) => status === 'up')
      .map(({ host, port }) => `${host}:${port}`),
  );
  const unseen = alive.filter((node) => !up.has(node.key)).map((node) => node.key);
  if (unseen.length > 0) found.push(`membership: ${key} does not see ${unseen.join(', ')} up`);
  if (up.size + unseen.length > alive.length) found.push(`membership: ${key} sees ${[...up].join(', ')} up`);
  const { queues, missing } = kernel.inspect();
  for (const queue of QUEUES_AT_REST) {
    if (queues[queue] !== 0) found.push(`at rest ${key} still has ${queue}: ${queues[queue]}`);
  }
  if (missing.length > 0 && !quorumIsLost)
    found.push(`at rest ${key} still misses ${JSON.stringify(missing)}`);
  return found;
}

/** Checks that all running nodes have identical registries and logs (guarantee P6). */
export function differences(alive: readonly SimulatedNode[]): string[] {
  const found: string[] = [];
  const views = alive.map(({ kernel }) => {
    const rows = [...kernel.rows({})];
    return JSON.stringify(rows.map(({ name, node, fence }) => [name, node, fence]).sort());
  });
  if (new Set(views).size > 1) found.push(`P6: the registries differ:\n${views.join('\n')}`);
  const living = new Set(alive.map(({ kernel }) => `${kernel.self.id} ${kernel.self.incarnation}`));
  const logs = alive.map(({ kernel }) =>
    JSON.stringify(
      kernel
        .inspect()
        .rows.filter(({ node, incarnation, seq }) => living.has(`${node} ${incarnation}`) && seq > 0)
        .map(({ node, incarnation, seq, digest }) => [node, incarnation, seq, digest])
        .sort(),
    ),
  );
  if (new Set(logs).size > 1) found.push(`P6: the logs differ:\n${logs.join('\n')}`);
  return found;
}

/**
 * Checks guarantees P3 and P4 for one name: it has at most one activation, which matches its row and runs on
 * its owner.
 */
function violationsOf(swarm: SimulatedSwarm, name: string, registrations: Registrations): string[] {
  const found: string[] = [];
  const kernel = swarm.alive[0]?.kernel;
  const row = kernel?.lookup(name);
  const expected = registrations.expectedStateOf(name);
  if (expected === 'present' && !row) {
    found.push(`P4: "${name}" was registered and is gone (${kernel?.explain(name).status})`);
  }
  if (expected === 'absent' && row)
    found.push(`P4: "${name}" was unregistered and is back on ${row.node}, fence ${row.fence}`);
  const lives = swarm.activations.nodesOf(name);
  // Pinned objects last as long as their process.
  if (lives.length !== (row && !kernel?.explain(name).pinned ? 1 : 0))
    found.push(
      `P3: "${name}" has ${row ? `a row on ${row.node}` : 'no row'} and lives on [${lives.join(', ')}]`,
    );
  if (row && kernel?.explain(name).misplaced)
    found.push(`P3: "${name}" is misplaced: ${kernel.explain(name).reason}`);
  for (const node of swarm.alive) {
    const { status, reason } = node.kernel.explain(name);
    if (status !== (row ? 'running' : 'unknown'))
      found.push(`P4: for ${node.key} "${name}" is ${status} although nothing is under way: ${reason}`);
  }
  return found;
}

/** Checks that every registered worker responds to a call. The calls are spread over all nodes. */
async function unanswered(swarm: SimulatedSwarm, names: readonly string[]): Promise<string[]> {
  const { alive } = swarm;
  const asked = names.map(async (name, index) => {
    const node = alive[index % alive.length];
    if (!node?.kernel.lookup(name)) return [];
    const call = { pattern: 'total', data: undefined, timeoutMs: 1_000, chain: [] };
    try {
      await node.kernel.call(name, call);
      return [];
    } catch (error) {
      return [`P3: "${name}" does not answer ${node.key}: ${String(error)}`];
    }
  });
  return (await swarm.settle(Promise.all(asked))).flat();
}
