// Checks a history in which workers end and are recreated. The model knows nothing of the kernel: a name holds an
// append-only list, an ending empties it, and every call takes effect at most once.
//
// Replies name their incarnation, so no search is needed. The longest list of an incarnation orders its versions, as
// in a history without endings. Each incarnation must then fit between the others and the replies that found no list
// (the zones of Gibbons and Korach, "Testing shared memories", 1997), and needs an ending of its own if one follows.
// Every anomaly is real. The check can miss one if no reply orders two incarnations, because their calls overlap.
import { EMPTY, withItem } from '../../e2e/apps/history/version.js';
import { anomaliesOf, type AnomalyKind, grouped } from '../../network/history/support/checker.js';
import type { Call } from '../../network/history/support/history.js';
import { describeList, describeOperation, type List, type ListOperation } from './operation.interface.js';

/**
 * The anomalies within one incarnation, and these:
 *
 * - `erased`: a list is gone, although no ending can have removed it.
 * - `returned`: a list was seen or changed after it had ended, or after a reply had shown that it was gone.
 * - `reapplied`: one call, or one task's update, took effect in another incarnation than its own.
 * - `unfinished`: at rest, a saved `stop()` or reminder hasn't ended its worker, or a task hasn't appended its item.
 */
export type EndingAnomalyKind = AnomalyKind | 'erased' | 'returned' | 'reapplied' | 'unfinished';

export interface EndingAnomaly {
  readonly kind: EndingAnomalyKind;
  readonly name: string;
  readonly detail: string;
  /** The operations that show the anomaly. */
  readonly evidence: readonly ListOperation[];
}

export interface Model {
  /** True if a call that neither changes nor ends a worker may see an older list. */
  readonly allowsStaleReads: boolean;
}

type Finding = Omit<EndingAnomaly, 'name'>;
type Seen = ListOperation & { readonly reply: List };

/** Something that was true at some time before `first` ended, and at some time after `last` started. */
interface Zone {
  readonly first: ListOperation;
  readonly last: ListOperation;
}

interface Incarnation extends Zone {
  readonly longest: Seen;
  readonly replies: readonly Seen[];
  /** The calls that may have appended its items. */
  readonly writes: readonly ListOperation[];
}

/** Returns the anomalies that the model rules out. */
export function endingAnomaliesOf(operations: readonly ListOperation[], model: Model): EndingAnomaly[] {
  return [...grouped(operations, ({ name }) => name)].flatMap(([name, own]) =>
    Array.from(new NameHistory(own, model).findings(), (finding) => ({ ...finding, name })),
  );
}

/** Returns the calls whose ending or task a list is still waiting for. */
export function unfinishedIn({ items }: List, operations: readonly ListOperation[]): ListOperation[] {
  const has = new Set(items);
  return operations.filter(
    ({ kind, item }) =>
      item !== undefined && has.has(item) && kind !== 'append' && !(kind === 'startTask' && has.has(-item)),
  );
}

export function describeAnomaly({ kind, name, detail, evidence }: EndingAnomaly): string {
  return [`${kind} in "${name}": ${detail}`, ...evidence.map(describeOperation)].join('\n    ');
}

class NameHistory {
  /** The calls that may have taken effect. */
  private readonly operations: readonly ListOperation[];
  private readonly attempts: ReadonlyMap<number | undefined, readonly ListOperation[]>;
  private readonly incarnations: readonly Incarnation[];

  constructor(
    operations: readonly ListOperation[],
    private readonly model: Model,
  ) {
    this.operations = operations.filter(({ isRejected }) => !isRejected).sort((a, b) => a.start - b.start);
    this.attempts = grouped(this.operations, ({ item }) => item);
    const seen = this.operations.filter((one): one is Seen => lengthOf(one) > 0);
    this.incarnations = [...grouped(seen, ({ reply }) => reply.incarnation).values()]
      .map((replies) => this.incarnationOf(replies))
      .sort((a, b) => a.first.end - b.first.end);
  }

  *findings(): Iterable<Finding> {
    for (const incarnation of this.incarnations) {
      yield* this.versionAnomalies(incarnation);
      yield* this.survivedStops(incarnation);
    }
    yield* this.reappliedItems();
    yield* this.misplacedIncarnations();
    for (const final of this.operations.filter(({ isFinal }) => isFinal))
      for (const call of unfinishedIn(final.reply as List, this.operations)) {
        const detail =
          call.kind === 'startTask' ? 'a task never appended its item' : 'the worker never ended';
        yield { kind: 'unfinished', detail, evidence: [call, final] };
      }
  }

  private incarnationOf(replies: readonly Seen[]): Incarnation {
    const longest = best(replies.toReversed(), lengthOf)!;
    const attempts = longest.reply.items.map((item) => this.attempts.get(Math.abs(item)) ?? []);
    // An item shows that the incarnation was alive after the item's first call had started, even if that call failed.
    const alive = [
      ...replies.filter((one) => this.isCurrent(one)),
      ...attempts.flatMap((calls) => calls.slice(0, 1)),
    ];
    const first = best(replies, ({ end }) => -end)!;
    const last = best(alive, ({ start }) => start) ?? first;
    return { longest, replies, writes: [...new Set(attempts.flat())], first, last };
  }

  /** Checks an incarnation like a worker that never ends. */
  private *versionAnomalies({ longest, replies, writes }: Incarnation): Iterable<Finding> {
    const calls = new Map<Call, ListOperation>();
    const add = (operation: ListOperation, item: number | undefined, list?: List): void => {
      const { name, node, start, end } = operation;
      const write = item !== undefined && ({ pattern: 'append', item, key: String(item) } as const);
      const reply = list && { reply: list.items.reduce(withItem, EMPTY) };
      calls.set({ name, node, start, end, pattern: 'read', ...write, ...reply }, operation);
    };
    for (const one of replies) add(one, one.item, one.reply);
    for (const one of writes) add(one, one.item);
    for (const one of writes) if (one.kind === 'startTask') add(one, -one.item!);
    const finals = { [longest.name]: longest.reply.items };
    for (const { kind, detail, call } of anomaliesOf({ calls: [...calls.keys()], finals, losses: [] })) {
      const operation = call && calls.get(call);
      if (kind === 'stale-read' && !this.isCurrent(operation!)) continue;
      yield { kind, detail, evidence: [...new Set([operation ?? longest, longest])] };
    }
  }

  /** Checks that nothing happened in an incarnation after its own handler had stopped it. */
  private *survivedStops(incarnation: Incarnation): Iterable<Finding> {
    const { longest, last } = incarnation;
    const { items } = longest.reply;
    const stops = this.stopsOf(incarnation);
    if (stops.length > 1) yield { kind: 'returned', detail: 'a list was stopped twice', evidence: stops };
    for (const stop of stops) {
      const length = stop.item === undefined ? lengthOf(stop) : items.indexOf(stop.item) + 1;
      if (stop.reply !== undefined && last.start > stop.end)
        yield { kind: 'returned', detail: 'a list outlived an acknowledged stop()', evidence: [stop, last] };
      else if (length < items.length)
        yield { kind: 'returned', detail: 'a list grew after stop()', evidence: [stop, longest] };
    }
  }

  /** A key is deleted with its worker, so each call that repeats it may append the item to another incarnation. */
  private *reappliedItems(): Iterable<Finding> {
    const places = this.incarnations.flatMap(({ longest }) =>
      Array.from(new Set(longest.reply.items), (item) => ({ item, longest })),
    );
    for (const [item, found] of grouped(places, (place) => place.item)) {
      const calls = this.attempts.get(Math.abs(item));
      // An item without a call is a phantom.
      if (!calls) continue;
      const lists = found.map(({ longest }) => longest);
      const evidence = [...new Set([...calls, ...lists])];
      if (lists.length > calls.length)
        yield { kind: 'reapplied', detail: `item ${item} is in ${lists.length} incarnations`, evidence };
      else if (item < 0 && lists.some(({ reply }) => !reply.items.includes(-item)))
        yield { kind: 'reapplied', detail: `task ${-item} updated another incarnation`, evidence };
    }
  }

  /** Checks that each incarnation was gone before whatever followed it, and that an ending explains that. */
  private *misplacedIncarnations(): Iterable<Finding> {
    const vacancies = this.operations.filter((one) => this.showsVacancy(one));
    const zones = [...this.incarnations, ...vacancies.map((one): Zone => ({ first: one, last: one }))];
    zones.sort((a, b) => a.first.end - b.first.end);
    const gone: Array<{ readonly incarnation: Incarnation; readonly next: ListOperation }> = [];
    let passed = 0;
    for (const incarnation of this.incarnations) {
      const { first, last, writes, longest } = incarnation;
      const follows = (zone: Zone): boolean => zone.last.start > first.end;
      while (passed < zones.length && !follows(zones[passed]!)) passed++;
      let index = passed;
      while (index < zones.length && (zones[index] === incarnation || !follows(zones[index]!))) index++;
      const next = zones[index];
      if (!next) continue;
      if (next.first.end < last.start) {
        // If two incarnations overlap, the older one reports it.
        if ('longest' in next && next.first.end < first.end) continue;
        const detail = `${describeList(longest.reply)} was there before and after it was gone`;
        yield { kind: 'returned', detail, evidence: [...new Set([first, next.first, next.last, last])] };
      } else if (this.stopsOf(incarnation).length === 0 && !writes.some(({ kind }) => kind === 'stopLater'))
        gone.push({ incarnation, next: next.first });
    }
    // It's optimal to serve the earliest deadline first, with the ending that expires first.
    const endings = this.anonymousEndings();
    for (const { incarnation, next } of gone.sort((a, b) => a.next.end - b.next.end)) {
      const { longest, last } = incarnation;
      const index = endings.findIndex((one) => latestEffect(one) >= last.start && one.start <= next.end);
      if (index >= 0) endings.splice(index, 1);
      else {
        const detail = `${describeList(longest.reply)} is gone, but no ending is left that can have removed it`;
        const before = this.operations.filter((one) => isEnding(one) && one.start <= next.end).slice(-2);
        yield { kind: 'erased', detail, evidence: [...new Set([...before, last, next])] };
      }
    }
  }

  /** Returns the `stop` calls that are known to have run in an incarnation. */
  private stopsOf({ replies, writes }: Incarnation): ListOperation[] {
    const known = new Set([...replies.filter((one) => this.isCurrent(one)), ...writes]);
    return [...known].filter(({ kind }) => kind === 'stop');
  }

  /** Returns the endings that may have ended any one incarnation, in the order of `latestEffect`. */
  private anonymousEndings(): ListOperation[] {
    const known = new Set(this.incarnations.flatMap(({ writes }) => writes));
    // A `stopLater` that failed can have ended its worker before any reply showed its item.
    return this.operations
      .filter((one) => (isEnding(one) || one.kind === 'stopLater') && !known.has(one))
      .filter((one) => !(one.kind === 'stop' && one.reply !== undefined && this.isCurrent(one)))
      .sort((a, b) => latestEffect(a) - latestEffect(b) || 0);
  }

  /** True if the name had no list at some moment of the call. */
  private showsVacancy(operation: ListOperation): boolean {
    if (operation.reply === undefined) return false;
    return this.isCurrent(operation) ? lengthOf(operation) === 0 : isEnding(operation);
  }

  /** True if the call's reply can't be stale. Even if it can, an acknowledged ending has taken effect. */
  private isCurrent({ item, isFinal }: ListOperation): boolean {
    return !this.model.allowsStaleReads || item !== undefined || isFinal === true;
  }
}

function isEnding({ kind, reply }: ListOperation): boolean {
  return kind === 'stop' || (kind === 'unregister' && reply !== false);
}

function latestEffect({ reply, end }: ListOperation): number {
  return reply === undefined ? Infinity : end;
}

function lengthOf({ reply }: ListOperation): number {
  return typeof reply === 'object' ? reply.items.length : 0;
}

/** Returns the first value with the highest score. */
function best<T>(values: readonly T[], score: (value: T) => number): T | undefined {
  return values.reduce<T | undefined>((top, one) => (top && score(top) >= score(one) ? top : one), undefined);
}
