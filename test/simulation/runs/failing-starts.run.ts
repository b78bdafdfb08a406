// Workers can't start for as long as it takes to replace every node. Their replicated state must outlive the nodes that
// had it (guarantee P9).
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';
import type { Code } from '../harness/versioned-lists.js';
import type { Outcome } from './outcome.js';
import { type Setup, VersionedCluster } from './state-versions.run.js';

type ReplicatedSetup = Exclude<Setup, 'store'>;

/** Longer than a failover and a start that times out. */
const REBUILT_MS = 40_000;
const BLOCKED_MS = 3_600_000;

/** Replaces each node twice, one at a time. One of them crashes, and the others shut down. */
async function replaceAll(cluster: VersionedCluster, nodes: SimulatedNode[], code: Code): Promise<void> {
  const { swarm } = cluster;
  const steps = 2 * nodes.length;
  const crashStep = Math.floor(swarm.random() * steps);
  for (let step = 0; step < steps; step++) {
    nodes.push(...(await cluster.boot(code)));
    const replaced = nodes.shift()!;
    if (step === crashStep) swarm.crash(replaced);
    else await swarm.settle(swarm.stop(replaced));
    if (step === crashStep || code === 'hanging') await swarm.advance(REBUILT_MS);
  }
}

function bootHealthy(cluster: VersionedCluster, setup: ReplicatedSetup): Promise<SimulatedNode[]> {
  return cluster.boot(...Array.from({ length: setup === 'quorum' ? 4 : 3 }, () => 'old' as const));
}

/** `onWorkerStart` fails on every node of one deploy and of the next. The third deploy fixes it. */
export function replacedWhileFailing(seed: number, setup: ReplicatedSetup, code: Code): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  return cluster.run(async () => {
    const nodes = await bootHealthy(cluster, setup);
    await cluster.appendToAll(nodes[0]!);
    await replaceAll(cluster, nodes, code);
    await replaceAll(cluster, nodes, 'old');
    await cluster.appendToAll(nodes[0]!);
  });
}

export type Trouble = 'a lost lease' | 'an aborted search' | 'a slow search';

/** Partitions all nodes from each other until `node` has lost its lease. */
async function loseLease({ swarm }: VersionedCluster, node: SimulatedNode): Promise<void> {
  let isLost = false;
  node.kernel.onEvent(({ type }) => void (isLost ||= type === 'lease-lost'));
  for (const a of swarm.alive)
    for (const b of swarm.alive) if (a.index < b.index) swarm.network.cut(a.kernel.self.id, b.kernel.self.id);
  await swarm.scheduler.runUntil(() => isLost, REBUILT_MS);
  swarm.network.heal();
}

/** A worker crashes two processes, and the deploy with the fix happens while it's blocked. Its node is replaced last. */
export function replacedWhileBlocked(
  seed: number,
  setup: ReplicatedSetup,
  trouble: Trouble,
): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  const { swarm } = cluster;
  const [name = ''] = cluster.names;
  const host = () => swarm.alive.find(({ key }) => swarm.ownRows(name).some(({ node }) => node === key))!;
  const expectBlocked = async (through: SimulatedNode): Promise<void> => {
    const outcome = await swarm.settle(cluster.calls.send(through, name, 'append', 500));
    cluster.check(/is blocked/.test(String(outcome)), `"${name}" isn't blocked: ${String(outcome)}`);
  };
  return cluster.run(async () => {
    const nodes = await bootHealthy(cluster, setup);
    await cluster.appendToAll(nodes[0]!);
    await cluster.boot('old', 'old');
    swarm.crashByWorker(name, host());
    await swarm.advance(REBUILT_MS);
    swarm.crashByWorker(name, host());
    await swarm.scheduler.runUntil(
      () => swarm.ownRows(name).some(({ status }) => status === RowStatus.starting),
      REBUILT_MS,
    );
    if (trouble === 'a slow search') {
      const peer = swarm.alive.findLast((node) => node !== host())!;
      swarm.pause(peer);
      await expectBlocked(host());
      swarm.resume(peer);
    }
    if (trouble === 'a lost lease') await swarm.advance(REBUILT_MS);
    if (trouble === 'a lost lease' || trouble === 'an aborted search') await loseLease(cluster, host());
    await swarm.advance(REBUILT_MS);
    for (const node of [...swarm.alive.filter((other) => other !== host()), host()]) {
      await cluster.boot('old');
      await swarm.settle(swarm.stop(node));
      await swarm.advance(5_000);
    }
    await expectBlocked(swarm.alive[0]!);
    await swarm.advance(BLOCKED_MS);
    await cluster.appendToAll(swarm.alive[0]!);
  });
}
