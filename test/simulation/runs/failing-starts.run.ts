// Workers can't start for as long as it takes to replace every node. Their replicated state must outlive the nodes that
// had it (guarantee P9).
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

/** A worker crashes two processes, and the deploy with the fix happens while it's blocked. */
export function replacedWhileBlocked(seed: number, setup: ReplicatedSetup): Promise<Outcome> {
  const cluster = new VersionedCluster(seed, setup);
  const { swarm } = cluster;
  const [name = ''] = cluster.names;
  return cluster.run(async () => {
    const nodes = await bootHealthy(cluster, setup);
    await cluster.appendToAll(nodes[0]!);
    for (let crashes = 0; crashes < 2; crashes++) {
      const index = nodes.findIndex(({ kernel }) => kernel.lookup(name)?.node === kernel.self.id);
      const [host] = nodes.splice(index, 1);
      host!.kernel.reportUncaughtError(name, new Error('nobody catches this'));
      swarm.crash(host!);
      nodes.push(...(await cluster.boot('old')));
      await swarm.advance(REBUILT_MS);
    }
    await replaceAll(cluster, nodes, 'old');
    const { reason } = nodes[0]!.kernel.explain(name);
    cluster.check(/is blocked/.test(reason ?? ''), `"${name}" isn't blocked: ${reason}`);
    await swarm.advance(BLOCKED_MS);
    await cluster.appendToAll(nodes[0]!);
  });
}
