// Merges the events of all nodes into one feed. Reports of the same change or burst from different nodes are
// combined into a single line.
import type { SwarmEventContent } from '../common/events/index.js';
import type { EventSummary } from '../nest/monitoring/index.js';
import { describeHappening, subjectOf } from './event-text.js';
import type { EventKind, EventView } from './swarm-view.interface.js';

const MAX_LINES = 500;
/** The number of old lines to evict at once. */
const EVICTION_BATCH = 100;
/**
 * The time window in which reports of the same cluster change are merged. It allows for detection delays and
 * clock skew.
 */
const SAME_CHANGE_MS = 5_000;
/** The time window in which similar worker events count as one burst. */
const SAME_BURST_MS = 2_000;

interface Report {
  readonly node: string;
  readonly summary: EventSummary;
}

/** A line in the feed: one event or a burst of similar events, as reported by one or more nodes. */
interface Line {
  readonly id: number;
  readonly at: number;
  readonly key: string;
  readonly event: SwarmEventContent;
  /** The reports merged into this line, by report key. */
  readonly reports: Map<string, Report>;
}

export class EventFeed {
  private lines: Line[] = [];
  /** Maps each report key to the line that it was merged into. */
  private readonly byReport = new Map<string, Line>();
  private lastId = 0;

  /**
   * Merges a node's reported events into the feed.
   *
   * @param startOf returns a node's process start time, if known
   */
  add(node: string, summaries: readonly EventSummary[], startOf: (node: string) => number | undefined): void {
    const startedAt = startOf(node) ?? 0;
    for (const summary of summaries) {
      const { id, at, event } = summary;
      // A new node emits node-up for each existing peer, but those peers didn't just join.
      if (event.type === 'node-up' && event.node !== node && (startOf(event.node) ?? Infinity) < startedAt)
        continue;
      // Include the start time, because IDs reset when a process restarts.
      const report = `${node} ${startedAt} ${id}`;
      const line = this.byReport.get(report) ?? this.lineFor(event, at);
      line.reports.set(report, { node, summary });
      this.byReport.set(report, line);
    }
    if (this.lines.length >= MAX_LINES + EVICTION_BATCH) this.dropOldest();
  }

  /** Returns the matching lines, newest first. */
  list({ kind, limit, about }: { kind?: EventKind | undefined; limit: number; about?: string }): EventView[] {
    const views: EventView[] = [];
    for (const line of withoutArrivals(this.newestFirst())) {
      if (views.length === limit) break;
      const view = viewOf(line);
      if (!view || (kind !== undefined && view.kind !== kind)) continue;
      if (about === undefined || concerns(line, view, about)) views.push(view);
    }
    return views;
  }

  /** Returns the events of one type since `time`, newest first, with their counts and reporting nodes. */
  since<T extends SwarmEventContent['type']>(
    type: T,
    time: number,
  ): Array<{
    readonly event: Extract<SwarmEventContent, { type: T }>;
    readonly count: number;
    readonly nodes: string[];
  }> {
    return this.newestFirst()
      .filter(({ event, at }) => event.type === type && at >= time)
      .map((line) => ({
        event: line.event as Extract<SwarmEventContent, { type: T }>,
        count: countOf(line),
        nodes: nodesOf(line),
      }));
  }

  private newestFirst(): Line[] {
    return [...this.lines].sort((a, b) => b.at - a.at || b.id - a.id);
  }

  private lineFor(event: SwarmEventContent, at: number): Line {
    const key = `${event.type} ${subjectOf(event)}`;
    const sameTimeMs = 'name' in event ? SAME_BURST_MS : SAME_CHANGE_MS;
    for (let index = this.lines.length - 1; index >= 0; index--) {
      const line = this.lines[index]!;
      if (line.key === key && Math.abs(line.at - at) < sameTimeMs) return line;
    }
    const line = { id: ++this.lastId, at, key, event, reports: new Map() };
    this.lines.push(line);
    return line;
  }

  private dropOldest(): void {
    const kept = this.newestFirst().slice(0, MAX_LINES);
    this.lines = kept.sort((a, b) => a.id - b.id);
    const isKept = new Set(kept);
    for (const [report, line] of this.byReport) if (!isKept.has(line)) this.byReport.delete(report);
  }
}

function viewOf(line: Line): EventView | undefined {
  const { id, at, event } = line;
  const view = describeHappening({
    event,
    count: countOf(line),
    isOneName: isOneName(line),
    nodes: nodesOf(line),
  });
  return view && { id, at, kind: view.kind, ...(view.level && { level: view.level }), text: view.text };
}

/** Removes the worker starts that resulted from moves, because those moves have their own lines. */
function withoutArrivals(lines: readonly Line[]): Line[] {
  const arrivals = countArrivals(lines.flatMap(({ reports }) => [...reports.values()]));
  return lines.flatMap((line) => {
    if (line.event.type !== 'worker-started') return line;
    const reports = new Map<string, Report>();
    for (const [key, report] of line.reports) {
      const count = report.summary.count - (arrivals.get(report) ?? 0);
      if (count > 0) reports.set(key, { ...report, summary: { ...report.summary, count } });
    }
    const [first] = reports.values();
    return first ? { ...line, event: first.summary.event, reports } : [];
  });
}

/** Matches each move with one start on its target node, oldest first. Returns the matched starts per report. */
function countArrivals(reports: Report[]): Map<Report, number> {
  reports.sort((a, b) => a.summary.at - b.summary.at);
  const starts = new Map<string, Report[]>();
  for (const report of reports) {
    const { event } = report.summary;
    if (event.type !== 'worker-started') continue;
    const key = `${event.workerType} ${report.node}`;
    if (!starts.has(key)) starts.set(key, []);
    starts.get(key)!.push(report);
  }
  const arrivals = new Map<Report, number>();
  for (const { summary: move } of reports) {
    if (move.event.type !== 'worker-moved') continue;
    let unmatched = move.count;
    for (const start of starts.get(`${move.event.workerType} ${move.event.to}`) ?? []) {
      if (!mayOverlap(move, start.summary)) continue;
      const matched = arrivals.get(start) ?? 0;
      const count = Math.min(unmatched, start.summary.count - matched);
      arrivals.set(start, matched + count);
      unmatched -= count;
    }
  }
  return arrivals;
}

/** True if both summaries can be about the same worker at the same time. */
function mayOverlap(one: EventSummary, other: EventSummary): boolean {
  if (Math.abs(one.at - other.at) >= SAME_BURST_MS) return false;
  return !one.isOneName || !other.isOneName || nameOf(one.event) === nameOf(other.event);
}

function nameOf(event: SwarmEventContent): string | undefined {
  return 'name' in event ? event.name : undefined;
}

function countOf({ event, reports }: Line): number {
  const counts = Array.from(reports.values(), ({ summary }) => summary.count);
  // Each node reports its own workers and messages, so those add up. Cluster events are duplicates.
  return 'name' in event ? counts.reduce((sum, count) => sum + count, 0) : Math.max(...counts);
}

function isOneName({ event, reports }: Line): boolean {
  return [...reports.values()].every(
    ({ summary }) => summary.isOneName && nameOf(summary.event) === nameOf(event),
  );
}

function nodesOf({ reports }: Line): string[] {
  return [...new Set(Array.from(reports.values(), ({ node }) => node))].sort();
}

/** True if the line is about the node or about workers on it. */
function concerns(line: Line, { text }: EventView, node: string): boolean {
  const isNamed = text.some((part) => typeof part === 'object' && 'node' in part && part.node === node);
  return isNamed || ('name' in line.event && nodesOf(line).includes(node));
}
