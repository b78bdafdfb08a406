// This node's list of one worker's members, and those who watch it.
import {
  type Member,
  type MemberBatch,
  MemberList,
  type MemberRow,
} from '../../common/presence/member-list.js';
import { REPEAT_MS } from '../../common/presence/presence-limits.js';
import type { Timer } from '../../common/runtime/runtime.interface.js';
import type { Participant, PresenceParts } from './presence-parts.js';

export interface Watcher extends Pick<Participant, 'starter' | 'end'> {
  /** Called with a snapshot, and then with each later batch. */
  next(batch: MemberBatch): void;
}

export class Watchers {
  /** The watchers, mapped to whether they've had a snapshot. */
  private readonly watchers = new Map<Watcher, boolean>();
  /** `undefined` until the first snapshot. */
  private members: MemberList | undefined;
  private latestList: Member[] | undefined;
  /** The members that the last snapshot lacked, and that no event has mentioned since. */
  private missing = new Set<string>();
  private missingTimer: Timer | undefined;

  constructor(private readonly parts: PresenceParts) {}

  get size(): number {
    return this.watchers.size;
  }

  get all(): Participant[] {
    return Array.from(this.watchers, ([watcher, hasStarted]) => ({
      starter: watcher.starter,
      hasStarted,
      end: (error) => this.remove(watcher) && watcher.end(error),
    }));
  }

  /** The current members. All watchers share the array. */
  get list(): readonly Member[] {
    return (this.latestList ??= this.members?.list() ?? []);
  }

  add(watcher: Watcher): void {
    this.watchers.set(watcher, this.members !== undefined);
    if (this.members) watcher.next(this.members.snapshot());
  }

  remove(watcher: Watcher): boolean {
    return this.watchers.delete(watcher);
  }

  /** A member whose join wasn't saved before a crash is missing until its node repeats it, so it's kept for that long. */
  receiveSnapshot(rows: readonly MemberRow[]): void {
    const missing = (this.missing = new Set(this.list.map(({ id }) => id)));
    for (const [id] of rows) missing.delete(id);
    this.missingTimer?.cancel();
    if (missing.size > 0)
      this.missingTimer = this.parts.tools.runtime.calendar.after(REPEAT_MS, () =>
        this.receiveEvent(bareRows(missing)),
      );
    this.publish({ type: 'snapshot', data: [...rows, ...bareRows(missing)] });
  }

  receiveEvent(rows: readonly MemberRow[]): void {
    for (const [id] of rows) this.missing.delete(id);
    if (rows.length > 0) this.publish({ type: 'event', data: rows });
  }

  /** Forgets the members, because the subscription has ended. */
  reset(): void {
    this.missingTimer?.cancel();
    this.members = this.latestList = undefined;
  }

  private publish(batch: MemberBatch): void {
    (this.members ??= new MemberList()).apply(batch);
    this.latestList = undefined;
    // A watcher that is added meanwhile already has this batch in its snapshot.
    for (const watcher of [...this.watchers.keys()]) {
      if (!this.watchers.has(watcher)) continue;
      this.watchers.set(watcher, true);
      watcher.next(batch);
    }
  }
}

function bareRows(ids: Iterable<string>): MemberRow[] {
  return Array.from(ids, (id) => [id]);
}
