// Formats the cluster overview as text for `status` and `top`.
import type { NodeView, OverviewView } from '../swarm-view.interface.js';
import { clock, count, counted, measured, span } from '../text/quantities.js';
import { visibleText } from '../text/unseen.js';
import { nodeProblem } from '../text/node-problem.js';
import { load, nodeName, verdict, worstOf } from '../text/words.js';
import { columns, finding, sentence } from './terminal-text.js';

/**
 * The largest cluster whose nodes are all listed. In a larger cluster, only nodes with problems are listed.
 */
const MOST_NODES = 12;

export function statusLines(overview: OverviewView): string[] {
  const { findings, self, cluster } = overview;
  return [
    ...(worstOf(overview) === undefined ? [verdict(overview)] : []),
    ...findings.flatMap(finding),
    '',
    `${load(overview)}, ${counted(overview.messagesPerSecond, 'message')} per second.`,
    ...notRunning(overview),
    '',
    ...nodeLines(overview, MOST_NODES),
    '',
    `Cluster "${visibleText(cluster)}" as seen by ${visibleText(nodeName(self))}.`,
  ];
}

/** Returns the lines of one `top` screen, limited to the terminal's height. */
export function topLines(overview: OverviewView, height: number): string[] {
  const { findings, events, lastHour, at } = overview;
  const head = [
    `${clock(at)}  ${verdict(overview)}`,
    `${load(overview)}, ${counted(overview.messagesPerSecond, 'message')} per second.`,
    ...notRunning(overview),
    `Last hour: ${count(lastHour.failed)} worker failures, ${count(lastHour.dropped)} dropped, ${count(lastHour.conflicts)} conflicts.`,
    ...(findings.length > 1
      ? [`${counted(findings.length - 1, 'more finding')}: run nestjs-swarm status`]
      : []),
    '',
  ];
  const latest = events.slice(0, 5).map((event) => `${clock(event.at)}  ${sentence(event.text)}`);
  const room = Math.max(3, height - head.length - latest.length - 4);
  return [...head.map(visibleText), ...nodeLines(overview, room), '', ...latest].slice(0, height - 1);
}

function notRunning({ workers: { waiting, paused, unreachable } }: OverviewView): string[] {
  const all = [
    waiting > 0 && `${count(waiting)} waiting to start`,
    paused > 0 && `${count(paused)} paused`,
    unreachable > 0 && `${count(unreachable)} unreachable`,
  ].filter((part) => part !== false);
  return all.length > 0 ? [`Not running: ${all.join(', ')}.`] : [];
}

function nodeLines({ nodes, at }: OverviewView, most: number): string[] {
  const odd = nodes.filter((node) => nodeProblem(node) !== undefined);
  const usual = nodes.filter((node) => nodeProblem(node) === undefined);
  const shown = (nodes.length <= most ? [...odd, ...usual] : odd).slice(0, most);
  const hidden = nodes.length - shown.length;
  const hasZones = nodes.some(({ zone }) => zone !== undefined);
  const head = [
    'NODE',
    ...(hasZones ? ['ZONE'] : []),
    'WORKERS',
    'MESSAGES/S',
    'CPU',
    'MEMORY',
    'LOOP LAG',
    'VERSION',
    'UPTIME',
    '',
  ];
  return [
    ...(shown.length > 0 ? columns([head, ...shown.map((node) => cells(node, at, hasZones))]) : []),
    ...(hidden > 0 ? [`${counted(hidden, 'more node')}${odd.length <= most ? ', all healthy' : ''}.`] : []),
  ];
}

function cells(node: NodeView, now: number, hasZones: boolean): string[] {
  const { name, zone = '–', workers, messagesPerSecond, cpuPercent, loopDelayMs, version, upSince } = node;
  return [
    name,
    ...(hasZones ? [zone] : []),
    count(workers),
    count(messagesPerSecond),
    measured(cpuPercent, '%'),
    measured(node.memoryPercent ?? null, '%'),
    measured(loopDelayMs, 'ms'),
    version ?? '–',
    upSince === null ? '–' : span(now - upSince),
    nodeProblem(node) ?? '',
  ];
}
