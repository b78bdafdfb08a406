// The node table. In a large cluster, only nodes with problems get their own rows, and healthy nodes are
// summarized in one.
import type { NodeView, OverviewView } from '../../swarm-view.interface.js';
import { count, counted, measured, span } from '../../text/quantities.js';
import { byId, type Content, h } from '../dom.js';
import { marked } from '../levels.js';
import { view } from '../redraw.js';
import { type Column, type Row, table } from '../table.js';
import { nodeLink, own } from '../users-text.js';
import { nodeProblem, isUp, levelOf } from '../../text/node-problem.js';

const MAX_NODE_ROWS = 12;
const PAGE = 25;
const BINS = 32;

let isUnfolded = false;
let first = 0;

export function nodesTable(overview: OverviewView): Content {
  const { nodes } = overview;
  const hasLeases = nodes.some(({ lostLeases }) => lostLeases !== null);
  const columns: Column[] = [
    { key: 'name', title: 'Node' },
    { key: 'workers', title: 'Workers' },
    { key: 'messages', title: 'Messages/s', isNumber: true },
    { key: 'cpu', title: 'CPU', isNumber: true },
    { key: 'memory', title: 'Memory', isNumber: true },
    { key: 'loop', title: 'Loop lag', isNumber: true },
    { key: 'version', title: 'Version' },
    // Hide the lease column if no worker type uses a quorum.
    ...(hasLeases ? [{ key: 'lease', title: 'Lease' }] : []),
    { key: 'up', title: 'Uptime', isNumber: true, isTight: true },
  ];
  const most = Math.max(1, ...nodes.map(({ workers }) => workers));
  const row = (node: NodeView) => rowOf(node, overview, most, hasLeases);
  const odd = nodes.filter((node) => nodeProblem(node) !== undefined);
  const usual = nodes.filter((node) => nodeProblem(node) === undefined);
  if (nodes.length <= MAX_NODE_ROWS)
    return table('nodes', 'Nodes', columns, [...odd, ...usual].map(row), 'small');

  const shown = odd.slice(0, MAX_NODE_ROWS);
  const label = 'Nodes with problems, and a summary of the healthy nodes';
  const sums = usual.length > 0 ? [sumOf(usual, most, hasLeases)] : [];
  const hidden = odd.length - shown.length;
  return [
    table('odd', label, columns.map(unsorted), [...shown.map(row), ...sums], 'small'),
    hidden > 0 &&
      h(
        'p',
        { class: 'none' },
        `${counted(hidden, 'more node')} with problems, shown first in the full list.`,
      ),
    (usual.length === 0 || isUnfolded) && all([...odd, ...usual].map(row), columns),
  ];
}

/** Makes a column unsortable, because the summary row can't be sorted among the others. */
const unsorted = ({ title, isNumber, isTight }: Column): Column => ({
  title,
  ...(isNumber && { isNumber }),
  ...(isTight && { isTight }),
});

function rowOf(node: NodeView, { self, at, workers }: OverviewView, most: number, hasLeases: boolean): Row {
  const fault = nodeProblem(node);
  const isHere = node.id === self && h('span', { class: 'dim' }, ' (this node)');
  const zone = node.zone !== undefined && h('div', { class: 'dim' }, 'zone ', own(node.zone));
  const target = (node.share * workers.running * 96) / most;
  const bar = { '--w': `${(node.workers / most) * 96}%`, '--t': `${Math.min(100, target)}%` };
  const track = h(
    'span',
    { class: 'track', 'aria-hidden': 'true', vars: bar },
    node.workers > 0 && [h('i'), h('em')],
  );
  const lease = node.lostLeases?.length ? ['lost: ', own(node.lostLeases.join(', '))] : 'held';
  const { name, messagesPerSecond: messages, cpuPercent: cpu, loopDelayMs: loop, version, upSince } = node;
  return {
    key: node.id,
    by: {
      name,
      workers: node.workers,
      messages,
      cpu,
      memory: node.memoryPercent,
      loop,
      version,
      lease: node.lostLeases?.length,
      up: upSince && -upSince,
    },
    cells: [
      h('div', {}, nodeLink(node.id), isHere, zone, fault !== undefined && marked(levelOf(node), own(fault))),
      node.status === 'unreachable'
        ? 'unknown'
        : h('div', { class: 'share' }, h('span', {}, count(node.workers)), track),
      count(messages),
      measured(cpu, '%'),
      measured(node.memoryPercent ?? null, '%'),
      measured(loop, 'ms'),
      version === null ? '–' : own(version),
      ...(hasLeases ? [!isUp(node) ? '–' : node.lostLeases === null ? 'not needed' : lease] : []),
      upSince === null ? '–' : span(at - upSince),
    ],
  };
}

function sumOf(nodes: readonly NodeView[], most: number, hasLeases: boolean): Row {
  const versions = new Map<string, number>();
  for (const { version } of nodes)
    versions.set(version ?? 'unknown', (versions.get(version ?? 'unknown') ?? 0) + 1);
  const fold = () => {
    isUnfolded = !isUnfolded;
    first = 0;
    view.redraw();
    byId('unfold').focus();
  };
  const button = {
    class: 'text',
    type: 'button',
    'aria-expanded': String(isUnfolded),
    id: 'unfold',
    onclick: fold,
  };
  const values = (of: (node: NodeView) => number | null) => nodes.map(of).filter((value) => value !== null);
  const [workers, cpu] = [values((node) => node.workers), values((node) => node.cpuPercent)];
  return {
    key: '',
    class: 'sum',
    cells: [
      h(
        'div',
        {},
        h('b', {}, `${counted(nodes.length, 'healthy node')}`),
        h('div', {}, h('button', button, isUnfolded ? 'Hide list' : 'Show all')),
      ),
      h('div', {}, range(workers), spread(workers, most * 1.04)),
      range(values((node) => node.messagesPerSecond)),
      h('div', {}, range(cpu, ' %'), spread(cpu, 100)),
      range(
        values((node) => node.memoryPercent ?? null),
        ' %',
      ),
      range(
        values((node) => node.loopDelayMs),
        ' ms',
      ),
      h(
        'div',
        {},
        [...versions].slice(0, 4).map(([version, many]) => h('div', {}, own(version), ` on ${count(many)}`)),
      ),
      ...(hasLeases ? ['held'] : []),
      '',
    ],
  };
}

function range(values: readonly number[], unit = ''): string {
  if (values.length === 0) return '–';
  const [least, most] = [count(Math.min(...values)), count(Math.max(...values))];
  return least === most ? `${least}${unit}` : `${least}–${most}${unit}`;
}

/** Renders a histogram of `values` from 0 to `top`. */
function spread(values: readonly number[], top: number): Content {
  const bins = Array.from({ length: BINS }, () => 0);
  for (const value of values) {
    const bin = Math.min(BINS - 1, Math.max(0, Math.floor((value / top) * BINS)));
    bins[bin] = (bins[bin] ?? 0) + 1;
  }
  const highest = Math.max(1, ...bins);
  const bars = bins.map((many) => h('i', { vars: { '--h': `${(many / highest) * 100}%` } }));
  return h('div', { class: 'spread', 'aria-hidden': 'true' }, bars);
}

function all(rows: readonly Row[], columns: readonly Column[]): Content {
  first = Math.min(first, Math.floor((rows.length - 1) / PAGE) * PAGE);
  const last = Math.min(rows.length, first + PAGE);
  const to = (label: string, start: number) => {
    const press = () => {
      first = start;
      view.redraw();
    };
    return (
      start >= 0 &&
      start < rows.length &&
      h('button', { class: 'more', type: 'button', onclick: press }, label)
    );
  };
  return h(
    'div',
    { class: 'unfolded' },
    table('nodes', 'All nodes', columns, rows, 'small', [first, last]),
    h(
      'p',
      { class: 'acts' },
      to(`Previous ${PAGE}`, first - PAGE),
      to(`Next ${PAGE}`, first + PAGE),
      h('span', { class: 'dim' }, `${first + 1} to ${last} of ${count(rows.length)}`),
    ),
  );
}
