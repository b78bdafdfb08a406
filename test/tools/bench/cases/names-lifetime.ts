import type { Plan, RowHead } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import type { Memory } from './memory.case.js';

const REGISTERING = 64;
const CALLING = 512;
const PREFIX = 'worker-';
/** The number of names per node that are registered and unregistered first, to warm up the JIT compiler. */
const WARM_UP = 3_000;

/** Returns the prefix of the row titles for a cluster size. */
function sizeOf(nodes: number, names: number): string {
  return `${nodes} nodes, ${names / 1000} k names`;
}

/**
 * Measures the registration rate, the time for the registry to converge, and the time from SIGKILL of one
 * node until every worker has replied, including the workers on surviving nodes.
 */
export function lifetime(nodes: number, names: number, execArgv: readonly string[]): Plan {
  const size = sizeOf(nodes, names);
  const heads: RowHead[] = [
    {
      title: `${size}: register, ${REGISTERING} in flight`,
      unit: '/s',
      note: `fresh processes per sample, after ${WARM_UP} others for each node were registered and unregistered; registered from one node`,
    },
    { title: `${size}: known everywhere, after the last answer`, unit: 'ms' },
    {
      title: `${size}: all answer after SIGKILL of one`,
      unit: 'ms',
      note: `every name called once before; ${CALLING} calls in flight`,
    },
    {
      title: `${size}: heap per name`,
      unit: 'B',
      note: 'of a surviving node, which runs half of the workers',
    },
  ];
  return {
    rows: heads,
    sample: () =>
      BenchSwarm.with(
        Array.from({ length: nodes }, () => ({})),
        [...execArgv, '--expose-gc'],
        async (swarm) => {
          const survivor = swarm.node(0);
          const victim = swarm.node(nodes - 1);
          await survivor.ask('register', 'earlier-', 0, nodes * WARM_UP, REGISTERING);
          await survivor.ask('unregister', 'earlier-', 0, nodes * WARM_UP, REGISTERING);
          await swarm.all('knows', 0);
          const empty = await survivor.ask<Memory>('memory');
          const known = swarm.nodes.slice(1).map((node) => node.ask<number>('knownAt', names));
          const registering = await survivor.ask<number>('register', PREFIX, 0, names, REGISTERING);
          const answered = await survivor.ask<number>('now');
          const converged = Math.max(0, Math.max(...(await Promise.all(known))) - answered);
          await survivor.ask('reachAll', PREFIX, names, CALLING);
          const killed = performance.now();
          victim.kill();
          await survivor.ask('reachAll', PREFIX, names, CALLING);
          const failoverMs = performance.now() - killed;
          const { heap } = await survivor.ask<Memory>('memory');
          return [(names / registering) * 1000, converged, failoverMs, (heap - empty.heap) / names];
        },
      ),
  };
}
