// Counts calls and durations by worker type and pattern. Callers choose both strings, and handlers choose their
// error codes, so all three are limited. Whatever exceeds a limit is counted under `OTHER`.
import { groupBy } from '../../common/collections/group-by.js';
import { topOf } from '../../common/collections/top-of.js';
import type { WorkerDefinition } from '../../kernel/workers/api/worker-definition.interface.js';
import { isHiddenType } from '../../protocol/hidden-types.js';
import { type ActivityReport, type HandlerReport, OTHER } from './activity-report.js';
import { countOf, Histogram, mergedLatency } from './histogram.js';
import { type Intervals, LastMinute } from './last-minute.js';
import { TimingSampler } from './timing-sampler.js';

/** The maximum number of handlers that are known to exist. */
export const MAX_HANDLERS = 1_000;
/** The maximum number of other combinations of type and pattern. They can't crowd out real handlers. */
export const MAX_UNCONFIRMED = 50;
/** The maximum number of codes per handler that come from the application's errors. */
export const MAX_CODES = 20;
const MAX_REPORTED = 100;

/** The outcomes of a number of calls or statements. */
export class Tally {
  calls = 0;
  failures = 0;
  readonly latency = new Histogram();
}

/** One handler's calls from this node, and its runs on this node. */
export class HandlerMeter {
  /** True for the library's internal workers, which aren't reported. */
  readonly isHidden: boolean;
  readonly total = new Tally();
  readonly recent: LastMinute<Tally>;
  /** The number of errors by code. */
  readonly errors = new Map<string, number>();
  readonly runs = new Histogram();
  readonly mailboxWaits = new Histogram();
  readonly callSampler = new TimingSampler();
  readonly runSampler = new TimingSampler();

  constructor(
    readonly type: string,
    readonly pattern: string,
    intervals: Intervals,
  ) {
    this.isHidden = isHiddenType(type);
    this.recent = new LastMinute(intervals, () => new Tally());
  }

  /** @param isSwarmCode true for the library's own codes, which are few and always get their own count */
  addError(code: string, isSwarmCode: boolean): void {
    const { errors } = this;
    const label = isSwarmCode || errors.has(code) || errors.size < MAX_CODES ? code : OTHER;
    errors.set(label, (errors.get(label) ?? 0) + 1);
  }
}

export class HandlerMeters {
  /** By worker type and pattern. */
  private readonly meters = new Map<string, Map<string, HandlerMeter>>();
  /** The result of the last lookup. A local call needs the same meter twice in a row. */
  private last: HandlerMeter | undefined;
  private confirmed = 0;
  private unconfirmed = 0;

  constructor(
    private readonly intervals: Intervals,
    private readonly definitions: ReadonlyMap<string, Pick<WorkerDefinition, 'handler'>>,
  ) {}

  /** @param hasRun true if the handler has run, on any node, which shows that it exists */
  of(type: string, pattern: string, hasRun: boolean): HandlerMeter {
    const { last } = this;
    if (last !== undefined && last.type === type && last.pattern === pattern) return last;
    return (this.last = this.meters.get(type)?.get(pattern) ?? this.admit(type, pattern, hasRun));
  }

  /** Returns the handlers for which this node has counted a call. */
  called(): HandlerMeter[] {
    return this.all().filter(({ total }) => total.calls > 0);
  }

  /** Returns the handlers that have run on this node. */
  run(): HandlerMeter[] {
    return this.all().filter(({ runs }) => countOf(runs) > 0);
  }

  mailboxWaits(): Map<string, HandlerReport['latency']> {
    const byType = [...groupBy(this.run(), ({ type }) => type)];
    return new Map(byType.map(([type, all]) => [type, mergedLatency(all.map((one) => one.mailboxWaits))]));
  }

  report(): Pick<ActivityReport, 'types' | 'handlers'> {
    const all = this.all().flatMap(({ type, pattern, recent }): HandlerReport[] => {
      const tallies = recent.values();
      return tallies.length === 0 ? [] : [{ type, pattern, ...sumOf(tallies) }];
    });
    const byType = groupBy(all, ({ type }) => type);
    return {
      types: Array.from(byType, ([type, handlers]) => ({ type, ...sumOf(handlers) })),
      handlers: topOf(all, MAX_REPORTED, ({ calls, failures }) => failures + calls / (calls + 1)),
    };
  }

  private all(): HandlerMeter[] {
    const all = [...this.meters.values()].flatMap((ofType) => Array.from(ofType.values()));
    return all.filter(({ isHidden }) => !isHidden);
  }

  private admit(type: string, pattern: string, hasRun: boolean): HandlerMeter {
    const definition = this.definitions.get(type);
    if ((hasRun || definition?.handler(pattern)) && this.confirmed < MAX_HANDLERS) this.confirmed++;
    else if (this.unconfirmed < MAX_UNCONFIRMED) this.unconfirmed++;
    else return this.ensure(definition || this.meters.has(type) ? type : OTHER, OTHER);
    return this.ensure(type, pattern);
  }

  private ensure(type: string, pattern: string): HandlerMeter {
    const ofType = this.meters.get(type) ?? new Map<string, HandlerMeter>();
    const meter = ofType.get(pattern) ?? new HandlerMeter(type, shownPattern(pattern), this.intervals);
    this.meters.set(type, ofType.set(pattern, meter));
    return meter;
  }
}

/** The library's own patterns start with a control character. */
export function shownPattern(pattern: string): string {
  return pattern.replace('\u0001', '@');
}

type Outcomes = Omit<HandlerReport, 'type' | 'pattern'>;

function sumOf(all: readonly Outcomes[]): Outcomes {
  return {
    calls: all.reduce((sum, { calls }) => sum + calls, 0),
    failures: all.reduce((sum, { failures }) => sum + failures, 0),
    latency: mergedLatency(all.map(({ latency }) => latency)),
  };
}
