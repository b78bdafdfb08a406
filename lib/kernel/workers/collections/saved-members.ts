// The contents of a `Presence`: a map with the user of each member whose join has been applied.
import type { Member } from '../../../common/presence/member-list.js';
import { EntryTable } from './entry-table.js';
import { MapSlots } from './slots.js';

/** The saved name of a class's presence field. Migrations don't see it, and renaming the field doesn't change it. */
export const MEMBERS = '@swarm.members';

/** What `onMemberJoin` and `onMemberLeave` receive. */
export type SavedMember = Omit<Member, 'data'>;

const contents = new WeakMap<object, SavedMembers>();

/** Returns the contents of a `Presence`, or `undefined` for any other value. */
export function savedMembersOf(value: unknown): SavedMembers | undefined {
  return typeof value === 'object' && value !== null ? contents.get(value) : undefined;
}

export class SavedMembers {
  /** The members in memory. Set when the worker has started. */
  live: ReadonlyMap<string, Omit<Member, 'id'>> | undefined;
  private readonly table: EntryTable<MapSlots>;

  constructor(
    presence: object,
    readonly parse: ((data: unknown) => unknown) | undefined,
    readonly graceMs: number,
  ) {
    this.table = new EntryTable(presence, 'Presence', 'map', new MapSlots());
    this.table.seal(presence);
    contents.set(presence, this);
  }

  get size(): number {
    return this.table.slots.size;
  }

  get all(): SavedMember[] {
    return Array.from(this.table.slots, ({ key }) => this.get(key as string)!);
  }

  has(id: string): boolean {
    return this.table.slots.get(id) !== undefined;
  }

  get(id: string): SavedMember | undefined {
    const slot = this.table.slots.get(id);
    return slot && { id, user: (this.table.valueOf(slot) as Pick<Member, 'user'>).user };
  }

  sizeOf({ id, user }: SavedMember): number {
    return this.table.sizeFor(id, { user });
  }

  /** @throws PayloadTooLargeError if the state is full */
  add({ id, user }: SavedMember): void {
    this.table.put(id, { user }, () => this.table.slots.get(id));
  }

  remove(id: string): void {
    const slot = this.table.slots.get(id);
    if (slot) this.table.remove(slot);
  }
}
