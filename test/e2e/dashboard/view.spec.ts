import 'reflect-metadata';
import { afterEach, expect, it } from 'vitest';
import { LiveSwarmView } from '../../../lib/dashboard/swarm-view.js';
import { SwarmCluster, SwarmRegistry } from '../../../lib/index.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { bootApp } from '../../support/boot-app.js';
import { eventually } from '../../support/eventually.js';
import { AppSwarm } from '../support/app-swarm.js';
import { observerOf } from '../support/observer.js';

let swarm: AppSwarm;

afterEach(() => swarm.end());

/** Starts an in-process node that hosts no workers, and returns its view of the cluster. */
async function observer() {
  const app = await bootApp({ imports: [observerOf(swarm)] });
  return {
    view: new LiveSwarmView(app.get(KernelHolder)),
    cluster: app.get(SwarmCluster),
    registry: app.get(SwarmRegistry),
  };
}

it('reports the same worker counts as inspect() throughout a failover', async () => {
  const names = 1_000;
  swarm = await AppSwarm.boot(3);
  await swarm.apps[0]!.ask('registerMany', 'worker-', 0, names);
  const { view, cluster, registry } = await observer();
  await cluster.ready({ nodes: 4 });
  const compare = async () => {
    const { nodes, workers, findings } = await view.overview();
    const members = new Set(cluster.nodes().map(({ id }) => id));
    const { rows } = cluster.inspect();
    for (const { node, running, parked, orphaned } of rows) {
      const shown = nodes.find(({ id }) => id === node);
      if (members.has(node)) expect(shown?.workers, node).toBe(running);
      else expect(shown?.waiting ?? 0, node).toBe(running + parked + orphaned);
    }
    return { workers, findings };
  };
  expect((await compare()).workers).toMatchObject({ running: names, waiting: 0 });

  const victim = swarm.apps[2]!;
  const { node } = victim;
  // The failover can't finish until the view has shown it.
  await swarm.all('holdStarts');
  await swarm.kill(victim);
  let mostWaiting = 0;
  for (let isWhole = false; !isWhole;) {
    const { workers } = await compare();
    if (mostWaiting === 0 && workers.waiting > 0) await swarm.all('releaseStarts');
    mostWaiting = Math.max(mostWaiting, workers.waiting);
    // The dead node's rows linger briefly after its workers have restarted.
    isWhole =
      registry.count() === names && workers.waiting === 0 && !cluster.nodes().some(({ id }) => id === node);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(mostWaiting).toBeGreaterThan(0);
  expect((await compare()).workers).toEqual({ running: names, waiting: 0, paused: 0, unreachable: 0 });
  // A survivor that was slow to send its report is listed until the next refresh.
  await eventually(async () => {
    const { findings } = await view.overview();
    expect(findings.map(({ level, title }) => [level, title])).toEqual([
      ['watch', `${node.split('@')[0]} is down`],
    ]);
  });
});
