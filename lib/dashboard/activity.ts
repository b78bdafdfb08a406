// Combines the nodes' reports about recent calls. Each call is counted by one node, so the counts add up.
import { groupBy } from '../common/collections/group-by.js';
import {
  type ActivityReport,
  type ErrorReport,
  type HandlerReport,
  mergedLatency,
  quantileMs,
  type WorkerActivity,
} from '../nest/monitoring/index.js';
import { errorKindOf } from '../nest/monitoring/call-errors.js';
import type { ActivityView, CallErrorView, CallsView, WorkerLoadView } from './activity-view.interface.js';
import { sumOf } from './swarm-picture.js';

const HANDLERS_SHOWN = 100;
const ERRORS_SHOWN = 20;
const WORKERS_SHOWN = 10;

/** An entry of a node's report, with the period that its counts cover. */
type Timed<T> = T & { readonly periodMs: number };

export class Activity {
  constructor(private readonly reports: readonly ActivityReport[]) {}

  /** Returns the calls of the last minute by worker type. */
  types(): Array<CallsView & { readonly type: string }> {
    return this.groups(
      ({ types }) => types,
      ({ type }) => [type],
    ).map((group) => Object.assign({ type: group[0].type }, callsOf(group)));
  }

  /** Returns the latest errors that match, newest first. Those of the same kind are added up across workers. */
  errors(matches: (error: ErrorReport) => boolean): CallErrorView[] {
    return this.latestErrors(matches, ({ count, othersCount = 0 }) => count + othersCount);
  }

  /** Like `errors`, but counts only one worker's calls. */
  errorsOf(name: string): CallErrorView[] {
    return this.latestErrors(
      (error) => error.name === name,
      ({ count }) => count,
    );
  }

  /** Returns the activity of one worker type, or of all types. */
  view(onlyType?: string): Omit<ActivityView, 'unreported'> {
    const matches = ({ type }: { readonly type: string }) => onlyType === undefined || type === onlyType;
    const top = <T>(items: T[], by: (item: T) => number) =>
      items.sort((a, b) => by(b) - by(a)).slice(0, WORKERS_SHOWN);
    // A worker that has moved appears in the reports of several nodes.
    const workers = (list: 'busiest' | 'slowest' | 'failing') =>
      this.groups(
        (report) => report[list].filter(matches),
        ({ name }) => [name],
      ).map(loadOf);
    return {
      handlers: this.groups(
        ({ handlers }) => handlers.filter(matches),
        ({ type, pattern }) => [type, pattern],
      )
        .map((group) => Object.assign({ type: group[0].type, pattern: group[0].pattern }, callsOf(group)))
        .sort((a, b) => b.failures - a.failures || b.calls - a.calls)
        .slice(0, HANDLERS_SHOWN),
      errors: this.errors(matches),
      busiest: top(workers('busiest'), ({ perSecond }) => perSecond),
      slowest: top(workers('slowest'), ({ meanMs }) => meanMs),
      failing: top(workers('failing'), ({ failures }) => failures),
      mailboxes: top(
        this.reports.flatMap(({ mailboxes }) => mailboxes.filter(matches)),
        ({ waiting }) => waiting,
      ),
    };
  }

  private latestErrors(
    matches: (error: ErrorReport) => boolean,
    countOf: (error: ErrorReport) => number,
  ): CallErrorView[] {
    return this.groups(
      ({ errors }) => errors.filter(matches),
      (error) => [errorKindOf(error)],
    )
      .map((group) => {
        const { at, name, type, pattern, code, message } = group.reduce((a, b) => (b.at > a.at ? b : a));
        const hasOthers = group.some((one) => one.name !== name || countOf(one) > one.count);
        const view = { at, name, type, pattern, code, message, count: sumOf(group.map(countOf)) };
        return Object.assign(view, hasOthers && { hasOthers });
      })
      .sort((a, b) => b.at - a.at)
      .slice(0, ERRORS_SHOWN);
  }

  /** Groups the entries that have the same key in a list of every report. */
  private groups<T extends object>(
    listOf: (report: ActivityReport) => readonly T[],
    keyOf: (entry: T) => readonly string[],
  ): Array<[Timed<T>, ...Array<Timed<T>>]> {
    const entries = this.reports.flatMap((report) =>
      Array.from(listOf(report), (entry) => ({ ...entry, periodMs: report.periodMs })),
    );
    return [...groupBy(entries, (entry) => JSON.stringify(keyOf(entry))).values()];
  }
}

/** A node that has just started would otherwise turn a single call into a huge rate. */
const rateOf = (count: number, periodMs: number): number => count / Math.max(1, periodMs / 1_000);

function callsOf(group: ReadonlyArray<Timed<Omit<HandlerReport, 'pattern'>>>): CallsView {
  const latency = mergedLatency(group.map((one) => one.latency));
  return {
    calls: sumOf(group.map(({ calls }) => calls)),
    failures: sumOf(group.map(({ failures }) => failures)),
    perSecond: sumOf(group.map(({ calls, periodMs }) => rateOf(calls, periodMs))),
    medianMs: quantileMs(latency, 0.5),
    p99Ms: quantileMs(latency, 0.99),
  };
}

function loadOf(group: readonly [Timed<WorkerActivity>, ...Array<Timed<WorkerActivity>>]): WorkerLoadView {
  const [{ name, type }] = group;
  const messages = sumOf(group.map((one) => one.messages));
  return {
    name,
    type,
    messages,
    perSecond: sumOf(group.map((one) => rateOf(one.messages, one.periodMs))),
    failures: sumOf(group.map(({ failures }) => failures)),
    meanMs: sumOf(group.map((one) => one.meanMs * one.messages)) / Math.max(1, messages),
    maxMs: Math.max(...group.map(({ maxMs }) => maxMs)),
  };
}
