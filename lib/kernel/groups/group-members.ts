// Knows the members of each group: the workers in the registry, and the stored ones that have yet to wake. While this
// node is starting or catching up after a pause, it holds its group messages, so that they skip no member.
import type { RegistrationParts } from '../registration/registration-parts.js';
import type { Row } from '../registry/row.js';
import type { SleepingMembers } from './sleeping-members.js';
import { visibleGroups } from '../../protocol/hidden-group.js';

/** The limits of the held messages, which equal those of the messages that wait for a worker. */
const MAX_HELD = 100_000;
const MAX_HELD_BYTES = 256 * 1024 * 1024;

/** Sends a held message. If it couldn't wait any longer, it gets the reason why members may be missing. */
type Release = (whyIncomplete: string | undefined) => void;

export class GroupMembers {
  /** In the order in which they were sent. */
  private readonly held = new Set<Release>();
  private heldBytes = 0;

  constructor(
    private readonly parts: Pick<RegistrationParts, 'runtime' | 'index' | 'membership'>,
    readonly sleeping: SleepingMembers,
  ) {}

  /** The number of held messages. */
  get size(): number {
    return this.held.size;
  }

  /** True if a message can be sent without waiting. */
  get areKnown(): boolean {
    return this.held.size === 0 && this.whyIncomplete === undefined;
  }

  private get whyIncomplete(): string | undefined {
    const { stall } = this.parts.membership;
    return stall.isStalled ? 'this node is catching up after a pause' : this.sleeping.whyUnknown;
  }

  /** Holds a message until the members are known, but for no longer than `timeoutMs`. */
  hold(bytes: number, timeoutMs: number, send: Release): void {
    this.releaseIfKnown();
    const isFull = this.held.size >= MAX_HELD || this.heldBytes + bytes > MAX_HELD_BYTES;
    if (isFull || this.areKnown) return send(this.whyIncomplete);
    const release: Release = (why) => {
      timer.cancel();
      this.held.delete(release);
      this.heldBytes -= bytes;
      send(why);
    };
    const timer = this.parts.runtime.after(timeoutMs, () => release(this.whyIncomplete));
    this.heldBytes += bytes;
    return void this.held.add(release);
  }

  /** Called whenever the members may have become known. */
  releaseIfKnown(): void {
    if (this.whyIncomplete === undefined) this.releaseAll();
  }

  releaseAll(): void {
    for (const release of [...this.held]) release(this.whyIncomplete);
  }

  of(group: string): Row[] {
    const { index } = this.parts;
    const members = index.hasShadowedRows ? this.currentMembers(group) : [...index.membersOf(group)];
    for (const row of this.sleeping.of(group))
      if (!index.get(row.name)?.groups.includes(group)) members.push(row);
    return members;
  }

  groupNames(): string[] {
    const sleeping = this.sleeping.groupNames().filter((group) => this.of(group).length > 0);
    return [...visibleGroups([...new Set([...this.parts.index.groupNames(), ...sleeping])])];
  }

  /** If a worker runs twice, as after a pause, the older row is visible, but the newer one has the current groups. */
  private currentMembers(group: string): Row[] {
    const { index } = this.parts;
    const newer = new Map<string, Row>();
    for (const row of index.shadowedRows()) {
      const { fence, registration } = newer.get(row.name) ?? index.get(row.name)!;
      if (row.isRunning && row.registration === registration && row.fence > fence) newer.set(row.name, row);
    }
    const others = [...index.membersOf(group)].filter(({ name }) => !newer.has(name));
    return others.concat([...newer.values()].filter(({ groups }) => groups.includes(group)));
  }
}
