// Decides who gets a group message. A node may not know all members after its start, or after any node's stall or partition. It then
// sends each message to those that it knows, and keeps it for the others. Its later messages to a name in doubt wait behind it.
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import type { Row } from '../registry/row.js';
import type { Message } from '../workers/mailbox/message.js';
import type { GroupMessage, MemberSource } from './group-messages.interface.js';
import { MAX_DELAY_MS, ParkedMessages } from './parked-messages.js';

const MAX_MESSAGES = 10_000;
const MAX_BYTES = 64 * 1024 * 1024;
/** How often the names in doubt are rechecked, because their rows may have changed. */
const RECHECK_MS = 100;
/** The share of its timeout for which a call by name waits behind kept messages. */
const FOLLOW_PART = 4 / 5;
/** The deliveries per flush. A whole backlog could block the event loop long enough to cause another stall. */
const MAX_DELIVERIES = 250_000;
const OVERTAKEN = "it arrives after a later message, which couldn't wait for a check of the worker's groups";
export const LEFT = 'the worker has left the group, perhaps before the message was sent';
const IN_DOUBT = "a node is still checking its workers' groups after a pause or a partition";

interface Backlog {
  /** The kept messages, numbered across all groups in the order in which they were sent. */
  readonly kept: Array<{ readonly message: GroupMessage; readonly number: number; readonly timer: Timer }>;
  /** The number of the last message that is settled for each name. */
  readonly reached: Map<string, number>;
  /** The workers that messages are kept for. Their rows may have left the registry. */
  readonly awaited: Map<string, Row>;
}

/** Sends the message with that number, or reports on it. */
type Step = readonly [number: number, run: () => void];

export class GroupMessages {
  /** The number of messages that are waiting for unknown members. */
  size = 0;
  /** True while messages by name must go through `follow`. */
  isHolding = false;
  /** The messages by name that wait behind kept ones. */
  readonly followers: ParkedMessages;
  private bytes = 0;
  private last = 0;
  /** True while names wait only because of `MAX_DELIVERIES`, which must not make their messages expire. */
  private isPacing = false;
  private recheck: Timer | undefined;
  private readonly backlogs = new Map<string, Backlog>();
  /** The names whose messages, through any group or by name, wait for `flush`. */
  private readonly held = new Set<string>();
  /** The number of the last message by name that has stopped waiting, for each name. */
  private readonly overtakers = new Map<string, number>();
  /** The members that a search has found in this tick, by group, and the number of deliveries that they need. */
  private found: { readonly rows: Map<string, Row[]>; cost: number } | undefined;
  private readonly stepOf = new WeakMap<Message, Step>();
  private readonly steps: Step[] = [];

  constructor(
    private readonly runtime: Runtime,
    private readonly source: MemberSource,
  ) {
    this.followers = new ParkedMessages(runtime, (message) => this.run([this.stepOf.get(message)!]));
  }

  /** True if the group's members are certain, and no earlier message is waiting. */
  isDirect(group: string): boolean {
    const { source } = this;
    return !this.isHolding && source.whyIncomplete === undefined && !source.outdated?.suspectsIn(group);
  }

  /** Returns the number of members in doubt for which the message is kept. */
  send(group: string, message: GroupMessage): number {
    const { source, backlogs } = this;
    if (this.isDirect(group)) {
      message.sendTo(source.of(group));
      message.done(undefined);
      return 0;
    }
    this.sendToFound();
    const backlog: Backlog = backlogs.get(group) ?? { kept: [], reached: new Map(), awaited: new Map() };
    backlogs.set(group, backlog);
    const giveUp = (): void => this.run(this.release(group, message, source.whyIncomplete ?? IN_DOUBT));
    const limit = message.isOneWay ? this.runtime.now() + message.timeoutMs + MAX_DELAY_MS : -Infinity;
    const expire = (): void => {
      const leftMs = limit - this.runtime.now();
      if (leftMs > 0 && source.whyIncomplete === undefined) kept.timer = this.runtime.after(leftMs, expire);
      // The members that a publish wakes slow the search down, which must not cost the others their message.
      else if (leftMs > 0 && source.isSearching) kept.timer = this.runtime.after(message.timeoutMs, expire);
      else if (this.isPacing) kept.timer = this.runtime.after(RECHECK_MS, expire);
      else giveUp();
    };
    const kept = { message, number: ++this.last, timer: this.runtime.after(message.timeoutMs, expire) };
    backlog.kept.push(kept);
    this.bytes += message.bytes;
    const mayWait = ++this.size <= MAX_MESSAGES && this.bytes <= MAX_BYTES;
    this.run(this.catchUp(group, this.review(group)));
    if (!mayWait) giveUp();
    return mayWait ? backlog.awaited.size : 0;
  }

  /**
   * Calls `route` once a message by name can't overtake a kept one. A store outage can prolong a doubt indefinitely, so a
   * name's messages stop waiting when one is about to time out.
   */
  follow(message: Message, route: () => void): void {
    this.sendToFound();
    const { name, kind, timeoutMs } = message;
    const step: Step = [++this.last, () => message.isAnswered || route()];
    if (!this.mustWait(name)) return this.run([step]);
    this.held.add(name);
    if (this.overtakers.has(name) || this.followers.fullFor(message)) return this.overtake([name], step);
    this.stepOf.set(message, step);
    // Nobody awaits a cast, so it can outlast the publishes before it.
    if (kind === 'cast') message.deadline += timeoutMs;
    const waitMs = kind === 'cast' ? timeoutMs : timeoutMs * FOLLOW_PART;
    this.followers.park(message);
    return void this.runtime.after(waitMs, () => message.keeper === this.followers && this.overtake([name]));
  }

  /** A new member skips the group's kept messages, which would arrive after later ones. A join in doubt may be older than they are. */
  memberJoined(group: string, row: Row): void {
    const backlog = this.backlogs.get(group);
    if (!backlog || this.held.has(row.name) || this.found?.rows.get(group)?.includes(row)) return;
    const { outdated } = this.source;
    if (outdated?.suspectsIn(group) && outdated.standingOf(group, row, true) === 'unknown') return;
    backlog.reached.set(row.name, this.last);
  }

  /** Called with each new or changed row of a member. It gets the kept messages of all its groups together, to keep their order. */
  memberSeen(row: Row): void {
    for (const group of row.groups) {
      const backlog = this.backlogs.get(group);
      if (!backlog || (backlog.reached.get(row.name) ?? 0) >= backlog.kept.at(-1)!.number) continue;
      // Outside a search, the next periodic flush sends them. During one, such reviews of all members would slow it down.
      if (this.source.whyIncomplete === undefined) return void this.held.add(row.name);
      // Deferred because the index is still being updated.
      if (!this.found) this.runtime.defer(() => this.sendToFound());
      const { rows } = (this.found ??= { rows: new Map(), cost: 0 });
      if (!rows.get(group)?.push(row)) rows.set(group, [row]);
      if ((this.found.cost += backlog.kept.length) > MAX_DELIVERIES) this.held.add(row.name);
    }
  }

  /** Lets the messages by name go ahead of the kept ones. */
  overtake(names = [...this.held].filter((name) => this.followers.has(name)), ...more: Step[]): void {
    for (const name of names) this.overtakers.set(name, this.last);
    this.run([...names.flatMap((name) => this.takeFollowers(name)), ...more]);
  }

  /** Sends the kept messages and their followers to the names that are no longer in doubt. */
  flush(): void {
    this.sendToFound();
    const names = [...this.held];
    this.held.clear();
    const reviews = [...this.backlogs.keys()].map((group) => [group, this.review(group, true)] as const);
    const costs = new Map<string, number>();
    for (const [group, late] of reviews)
      for (const { row } of late.filter((one) => !this.held.has(one.row.name)))
        costs.set(row.name, (costs.get(row.name) ?? 0) + this.backlogs.get(group)!.kept.length);
    let total = 0;
    for (const [name, cost] of costs) if ((total += cost) > MAX_DELIVERIES) this.held.add(name);
    this.isPacing = total > MAX_DELIVERIES;
    const steps = reviews.flatMap((review) => this.catchUp(...review));
    for (const name of names) if (this.mustWait(name)) this.held.add(name);
    for (const name of this.overtakers.keys()) if (!this.held.has(name)) this.overtakers.delete(name);
    this.run(steps.concat(names.flatMap((name) => (this.held.has(name) ? [] : this.takeFollowers(name)))));
  }

  /** Stops waiting for unknown members. */
  close(): void {
    const why = this.source.whyIncomplete ?? IN_DOUBT;
    for (const [group, { kept }] of [...this.backlogs])
      this.run([...kept].flatMap(({ message }) => this.release(group, message, why)));
  }

  private sendToFound(): void {
    if (!this.found) return;
    const groups = [...this.found.rows].filter(([group]) => this.backlogs.has(group));
    this.found = undefined;
    const reviews = groups.map(([group, rows]) => [group, this.review(group, false, rows)] as const);
    this.run(reviews.flatMap((review) => this.settle(...review)));
  }

  private mustWait(name: string): boolean {
    return this.held.has(name) || (this.size > 0 && this.source.outdated?.hidesGroups(name) === true);
  }

  private takeFollowers(name: string): Step[] {
    return this.followers.take(name, () => true).map((message) => this.stepOf.get(message)!);
  }

  /** Returns the workers that lack some of a group's kept messages, and holds the names of those in doubt. Only a flush rechecks them. */
  private review(group: string, isFlush = false, only?: Row[]) {
    const { kept, reached, awaited } = this.backlogs.get(group)!;
    const { outdated } = this.source;
    const suspects = outdated?.suspectsIn(group);
    const before = new Map(isFlush ? awaited : []);
    if (isFlush) awaited.clear();
    const members = new Set((only ?? this.source.of(group)).filter(({ name }) => !awaited.has(name)));
    const others = only ? [] : [...(suspects ?? []), ...before.values()];
    const rows = new Map([...others, ...members].map((row) => [row.name, row]));
    return [...rows].flatMap(([name, row]) => {
      const has = reached.get(name) ?? 0;
      if (has >= kept.at(-1)!.number || awaited.has(name)) return [];
      const isMember = members.has(row);
      const standing = outdated && (suspects || !isMember) ? outdated.standingOf(group, row, isMember) : row;
      if (standing === 'unknown') this.held.add(name);
      const wasAwaited = before.has(name);
      return standing === 'ended' && !wasAwaited ? [] : { row, has, standing, wasAwaited };
    });
  }

  /** Settles the kept messages for the names that aren't held. */
  private settle(group: string, late: ReturnType<GroupMessages['review']>): Step[] {
    const { kept, reached, awaited } = this.backlogs.get(group)!;
    const last = kept.at(-1)!.number;
    const ready = late.filter(({ row }) => !this.held.has(row.name));
    for (const { row } of late) if (this.held.has(row.name)) awaited.set(row.name, row);
    for (const { row } of ready) reached.set(row.name, last);
    const steps: Step[] = [];
    const sent = ready.reduce((least, { has }) => Math.min(least, has), last - 1);
    for (const { message, number } of kept.slice(kept.findLastIndex((one) => one.number <= sent) + 1)) {
      const members: Row[] = [];
      steps.push([number, () => message.sendTo(members)]);
      for (const { row, has, standing, wasAwaited } of ready) {
        if (has >= number) continue;
        if (standing === 'left' && wasAwaited) steps.push([number, () => message.report(row, LEFT)]);
        if (standing === 'ended') steps.push([number, () => message.missed(row)]);
        if (typeof standing === 'string') continue;
        members.push(standing);
        if (number <= (this.overtakers.get(row.name) ?? 0))
          steps.push([number, () => message.report(row, OVERTAKEN)]);
      }
    }
    return steps;
  }

  /** Like `settle`, but also releases the messages that no member lacks, so the review must cover the whole group. */
  private catchUp(group: string, late: ReturnType<GroupMessages['review']>): Step[] {
    const { kept, awaited } = this.backlogs.get(group)!;
    const steps = this.settle(group, late);
    const waiting = late.filter(({ row }) => this.held.has(row.name));
    if (this.source.whyIncomplete !== undefined || this.source.outdated?.hidesGroups()) return steps;
    if (awaited.size > waiting.length) return steps;
    const settled = waiting.reduce((least, { has }) => Math.min(least, has), Infinity);
    while (kept[0] && kept[0].number <= settled) steps.push(...this.release(group, kept[0].message));
    return steps;
  }

  private release(group: string, message: GroupMessage, why?: string): Step[] {
    const kept = this.backlogs.get(group)?.kept ?? [];
    const at = kept.findIndex((one) => one.message === message);
    if (at < 0) return [];
    const { number, timer } = kept.splice(at, 1)[0]!;
    timer.cancel();
    if (kept.length === 0) this.backlogs.delete(group);
    this.size--;
    this.bytes -= message.bytes;
    return [[number, () => message.done(why)]];
  }

  /** Runs steps in their messages' order. A step can call a listener that sends more messages, whose steps come last. */
  private run(steps: Step[]): void {
    const isRunning = this.steps.length > 0;
    for (const step of steps.toSorted(([one], [other]) => one - other)) this.steps.push(step);
    if (isRunning) return;
    this.isHolding = true;
    try {
      for (const [, run] of this.steps) run();
    } finally {
      this.steps.length = 0;
    }
    this.isHolding = this.size + this.held.size > 0;
    if (this.held.size === 0 && (this.size === 0 || this.source.whyIncomplete !== undefined)) return;
    this.recheck ??= this.runtime.after(RECHECK_MS, () => {
      this.recheck = undefined;
      this.flush();
    });
  }
}
