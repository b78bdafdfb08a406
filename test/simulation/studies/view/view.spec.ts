// Measures the latency and size of dashboard responses in a large cluster.
import { expect, it } from 'vitest';
import type { SwarmView } from '../../../../lib/dashboard/swarm-view.interface.js';
import { LiveSwarmView } from '../../../../lib/dashboard/swarm-view.js';
import type { NodeId } from '../../../../lib/protocol/node-info.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { monitorNode } from '../../harness/monitor-node.js';
import { type SimulatedNode, SimulatedSwarm } from '../../harness/simulated-swarm.js';

const NODES = Number(process.env['NODES'] ?? 10);
const NAMES = Number(process.env['NAMES'] ?? 20_000);
const MAX_BYTES = 64 * 1024;

const nameOf = (index: number): string => `user:${String(index).padStart(7, '0')}`;

/**
 * Adds rows to only one node's registry, because a million rows on each of a hundred nodes would need 25 GB.
 * The rows' supposed hosts would correct this at the next heartbeat.
 */
function addRows({ kernel }: SimulatedNode, count: number): void {
  const { peerRows, index } = kernel['assembly']!;
  const tables = [...peerRows.tables()];
  for (let number = 0; number < count; number++) {
    // Add the names out of order, as they would arrive in practice.
    const name = nameOf((number * 7_919) % count);
    const table = tables[number % tables.length]!;
    const content = { name, type: number % 3 === 0 ? 'Cart' : 'Lamp', args: null, groups: [], flags: 0 };
    const registration = { fence: number + 1, registration: String(number), status: RowStatus.running };
    const row = new Row({ ...content, ...registration }, table.node);
    table.put(row);
    index.add(row);
  }
}

/** The dashboard's requests, by the view that makes them. */
const questions = (node: NodeId): Record<string, (view: SwarmView) => Promise<unknown>> => ({
  'the overview': (view) => view.overview(),
  'all types': (view) => view.types(),
  'the first names': (view) => view.names({}),
  'names of a type': (view) => view.names({ type: 'Cart' }),
  'names with a beginning': (view) => view.names({ prefix: 'user:0001', limit: 8 }),
  'a name': (view) => view.name(nameOf(4_711)),
  'an unknown name': (view) => view.name('user:x'),
  'a node': (view) => view.node(node),
  jobs: (view) => view.jobs(),
  events: (view) => view.events({}),
});

it(`keeps dashboard responses small with ${NODES} nodes and ${NAMES} names`, async () => {
  const swarm = new SimulatedSwarm({ seed: 1 });
  const boots = Array.from({ length: NODES }, () => swarm.boot());
  for (const { node } of boots) monitorNode(node);
  await swarm.settle(Promise.all(boots.map(({ started }) => started)));
  expect(await swarm.scheduler.runUntil(() => swarm.isFormed, 30_000)).toBe(true);
  const [first, other] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const view = new LiveSwarmView({ kernel: first.kernel }, { runtime: first.runtime });
  // The first reports include the startup events.
  await swarm.settle(view.overview());
  addRows(first, NAMES);

  const measured: string[] = [];
  for (const [title, ask] of Object.entries(questions(other.kernel.self.id))) {
    const began = performance.now();
    const answer = await swarm.settle(ask(view));
    const ms = performance.now() - began;
    const bytes = Buffer.byteLength(JSON.stringify(answer));
    measured.push(`${title}: ${ms.toFixed(1)} ms, ${bytes} B`);
    expect(bytes, title).toBeLessThan(MAX_BYTES);
  }
  if (process.env['NODES'] !== undefined) console.log(measured.join('\n'));

  const { workers } = await swarm.settle(view.overview());
  expect(workers.running).toBe(NAMES);
  const { names, next } = await swarm.settle(view.names({ after: nameOf(99) }));
  expect(names.map(({ name }) => name)).toEqual(
    Array.from({ length: 50 }, (_, index) => nameOf(index + 100)),
  );
  expect(next).toBe(nameOf(149));
});
