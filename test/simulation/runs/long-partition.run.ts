// A long partition splits a cluster whose nodes all reach the store, and callers stay busy on both sides. Once
// the larger side has taken over, it must lose no claim and fail no call. No read may be stale.
// After the partition heals, no backoff may keep a worker down.
import { ListCalls } from '../harness/list-calls.js';
import { advanceUntil } from '../harness/recovery.js';
import { isUp, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { storedLists } from '../harness/stored-lists.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NAMES = Array.from({ length: 8 }, (_, index) => `List-${index}`);
const CALL_EVERY_MS = 200;
/** The failure detection time, plus the time to see whether the other side renews the roster. */
const TAKEOVER_MS = 7_000;
const PARTITION_MS = 35_000;
const RECOVERY_MS = 1_000;

export interface LongPartition {
  readonly nodes: number;
  /** The indexes of the nodes on the side that must stand by. Node 0 is the oldest, so it writes the roster. */
  readonly cutOff: readonly number[];
}

interface Claim {
  readonly fence: number;
  readonly node: string;
}

export function longPartition(seed: number, { nodes, cutOff }: LongPartition): Promise<Outcome> {
  const swarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    definitions: (app) => storedLists(app, { retryCalls: true }),
  });
  const calls = new ListCalls(swarm);
  const found = new Set<string>();
  const claimOf = (name: string): Claim => swarm.database.table.get(name) as Claim;
  const writeAll = (node: SimulatedNode, timeoutMs?: number) =>
    Promise.all(NAMES.map((name) => calls.send(node, name, 'append', timeoutMs)));
  const expectReplies = (replies: readonly unknown[], when: string): void => {
    for (const reply of replies)
      if (reply instanceof Error) found.add(`a call failed ${when}: ${reply.message}`);
  };

  async function run(): Promise<void> {
    while (swarm.nodes.length < nodes) await swarm.settle(swarm.boot().started);
    await advanceUntil(swarm, 'the cluster has formed', () => swarm.isFormed);
    const active = swarm.nodes.filter(({ index }) => !cutOff.includes(index));
    const standing = swarm.nodes.filter(({ index }) => cutOff.includes(index));
    expectReplies(await swarm.settle(writeAll(active[0]!)), 'at first');
    await swarm.advance(TAKEOVER_MS);

    for (const one of active) for (const other of standing) swarm.network.cut(one.key, other.key);
    const start = swarm.now;
    const held = new Map<string, Claim>();
    while (swarm.now < start + PARTITION_MS) {
      const hasTakenOver = swarm.now > start + TAKEOVER_MS;
      for (const name of NAMES) {
        const claim = claimOf(name);
        const isActive = active.some(({ kernel }) => kernel.self.id === claim.node);
        if (isActive && !held.has(name)) held.set(name, claim);
        if (held.has(name) ? held.get(name)!.fence !== claim.fence : hasTakenOver)
          found.add(`the larger side lost its claim on "${name}", or never got it`);
      }
      for (const node of standing.filter(({ kernel }) => isUp(kernel)))
        for (const [index, name] of NAMES.entries())
          void calls.send(node, name, index % 2 === 0 ? 'append' : 'read');
      void writeAll(active[0]!).then(
        (replies) => hasTakenOver && expectReplies(replies, 'on the larger side'),
      );
      await swarm.advance(CALL_EVERY_MS);
    }

    swarm.network.heal();
    await advanceUntil(swarm, 'the partition has healed', () => swarm.isFormed);
    for (const node of swarm.nodes)
      expectReplies(await swarm.settle(writeAll(node, RECOVERY_MS)), 'after the partition');
  }

  return outcomeOf(swarm, {
    run,
    get violations() {
      return [...found, ...calls.violations];
    },
  });
}
