// Members don't sleep, but after a full cluster restart, the stored ones have no registry row until `MemberSweep` wakes
// them. This node lists those as sleepers, so that a group message waits for them like any other message.
//
// It looks for a type's sleepers once: in the store if it has that type itself, and otherwise on a peer that does.
import { messageOf } from '../../common/errors/thrown.js';
import { backoffMs, delay, jitteredDelay } from '../../common/runtime/backoff.js';
import { runSliced } from '../../common/runtime/slices.js';
import type { NodeId, NodeInfo } from '../../protocol/node-info.js';
import { MAX_BATCH_NAMES, STATEMENT_TIMEOUT_MS } from '../../stores/index.js';
import type { Members } from '../cluster/members.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { RegistryIndex } from '../registry/registry-index.js';
import { Row, RowStatus } from '../registry/row.js';
import type { DueReminders } from '../sleep/due-reminders.js';
import { type StoredMember, storedMemberOf, type StoredMembers } from './stored-members.js';

export const MEMBERS_TOPIC = 'sleeping-members';

const JOINING = 'this node is still joining';
const RETRY_MS = 20;
const RETRY_MAX_MS = 500;
/** How often a page of the sleepers is compared with the store. Their rows may have been deleted. */
const REVIEW_MS = 1_000;

/** Asks for a node's sleepers of some types, or for the stored members among some names. */
export type MembersQuery = { readonly types: readonly string[] } | { readonly names: readonly string[] };

/** The members, or false if the peer doesn't know them yet. */
type MembersReply = StoredMember[] | false;

export interface SleepingMembersParts extends Pick<
  RegistrationParts,
  'self' | 'runtime' | 'logger' | 'index' | 'host' | 'tombstones' | 'roster' | 'completeness'
> {
  readonly members: Members;
  readonly storedMembers: StoredMembers | undefined;
  readonly dueReminders: Pick<DueReminders, 'wakeIfAsleep' | 'isPoller'> | undefined;
  ask(node: NodeId, topic: string, query: MembersQuery, timeoutMs: number): Promise<unknown>;
  /** Called when `whyUnknown` has changed. */
  statusChanged(): void;
}

export class SleepingMembers {
  /** Why members may be missing, or `undefined` if this node knows all of them. */
  whyUnknown: string | undefined = JOINING;
  private readonly sleepers = new RegistryIndex({ rowChanged() {}, rowContested() {} });
  /** The sleepers whose rows lack the mark, so that `MemberSweep` doesn't find them. */
  private readonly unmarked = new Set<string>();
  /** The types whose sleepers are known. */
  private readonly known = new Set<string>();
  private readonly searching = new Set<string>();
  private failure: string | undefined;
  private retries = 0;
  /** False until the registry was first complete. A node can be up without the rows of a peer that has just crashed. */
  private hasRegistry = false;
  private isReviewing = false;

  constructor(private readonly parts: SleepingMembersParts) {}

  get isSearching(): boolean {
    return this.searching.size > 0 && this.failure === undefined;
  }

  of(group: string): Row[] {
    return [...this.sleepers.membersOf(group)].filter((row) => this.isAsleep(row));
  }

  has(name: string): boolean {
    const row = this.sleepers.get(name);
    return row !== undefined && this.isAsleep(row);
  }

  groupNames(): string[] {
    return this.sleepers.groupNames();
  }

  /** Starts the searches that are missing. Called when a node is up. */
  check(): void {
    const { known, searching, whyUnknown: before } = this;
    if (before === JOINING && this.parts.members.self.status === 'joining') return;
    let isAnyMissing = false;
    for (const { id, store } of this.nodesWithStore()) {
      const types = store?.resident?.filter((type) => !known.has(type)) ?? [];
      const unsought = types.filter((type) => !searching.has(type));
      isAnyMissing ||= types.length > 0;
      if (unsought.length > 0) void this.search(id, unsought);
    }
    this.hasRegistry ||= this.parts.completeness.isComplete;
    if (before === JOINING) void this.awaitRegistry();
    const whyPartial = this.hasRegistry ? undefined : "this node doesn't have every node's workers yet";
    this.whyUnknown = isAnyMissing ? (this.failure ?? 'the store is still being searched') : whyPartial;
    if (before !== this.whyUnknown) this.parts.statusChanged();
  }

  membershipChanged(): void {
    if (!this.hasRegistry) this.check();
  }

  /** Keeps a member that has lost its visible row but is still stored, for example because its last host has left. */
  rowRemoved(row: Row): void {
    if (row.isPinned || !this.isAsleep(row) || !this.isWanted(row.type)) return;
    const add = (members: readonly StoredMember[]): void => this.add(members);
    // A new registration that fails to start leaves nothing in the store, but a restart does.
    if (row.status === RowStatus.starting) this.storedAmong([row]).then(add, () => add([row]));
    else add([row]);
  }

  async answer(query: MembersQuery): Promise<MembersReply> {
    if ('names' in query) return this.parts.storedMembers?.among(query.names) ?? false;
    if (!query.types.every((type) => this.known.has(type))) return false;
    const rows = [...this.sleepers.visibleRows()];
    return rows.filter(({ type }) => query.types.includes(type)).map(storedMemberOf);
  }

  /** No single event says that the registry is complete, and missing that moment would fail every group call. */
  private async awaitRegistry(): Promise<void> {
    while (!this.hasRegistry) {
      await delay(this.parts.runtime, RETRY_MAX_MS);
      this.membershipChanged();
    }
  }

  private isWanted(type: string): boolean {
    return this.known.has(type) || this.nodesWithStore().some(({ store }) => store?.resident?.includes(type));
  }

  /** Lists this node first. */
  private nodesWithStore(): NodeInfo[] {
    const { members } = this.parts;
    const nodes = members.self.info.store ? [members.self.info] : [];
    for (const { info, status } of members.peers()) if (info.store && status === 'up') nodes.push(info);
    return nodes;
  }

  private async search(source: NodeId, types: readonly string[]): Promise<void> {
    for (const type of types) this.searching.add(type);
    let isDone = false;
    try {
      isDone = await (source === this.parts.self ? this.searchStore(types) : this.askPeer(source, types));
      this.failure = undefined;
    } catch (error) {
      this.failure = messageOf(error);
    }
    if (isDone) for (const type of types) this.known.add(type);
    else await jitteredDelay(this.parts, backoffMs(RETRY_MS, this.retries++, RETRY_MAX_MS));
    for (const type of types) this.searching.delete(type);
    this.check();
  }

  private async searchStore(types: readonly string[]): Promise<boolean> {
    const storedMembers = this.parts.storedMembers!;
    for await (const page of storedMembers.marked(types)) this.add(page);
    // An earlier release let the members of the other types sleep, and they stay asleep until they're called.
    const scanned = types.filter((type) => this.parts.host.definition(type)?.idleMs === undefined);
    if (scanned.length === 0) return true;
    for await (const page of storedMembers.unmarked(scanned)) {
      this.add(page);
      for (const { name } of page) if (this.sleepers.get(name)) this.unmarked.add(name);
    }
    void this.recordScan(storedMembers, scanned);
    return true;
  }

  /** Waits until every member has saved its mark. After a restart before that, only another scan would find it. */
  private async recordScan(storedMembers: StoredMembers, types: readonly string[]): Promise<void> {
    const { runtime, logger } = this.parts;
    // The second round leaves time for the last saves.
    for (let quietRounds = 0; quietRounds < 2;) {
      await delay(runtime, REVIEW_MS);
      quietRounds = this.unmarked.size === 0 ? quietRounds + 1 : 0;
    }
    await storedMembers
      .recordScan(types)
      .catch((error: unknown) =>
        logger.debug(`Failed to record the scan for group members: ${messageOf(error)}`),
      );
  }

  private async askPeer(peer: NodeId, types: readonly string[]): Promise<boolean> {
    const sleepers = await this.ask(peer, { types });
    if (Array.isArray(sleepers)) this.add(sleepers);
    return Array.isArray(sleepers);
  }

  private async ask(node: NodeId, query: MembersQuery): Promise<MembersReply> {
    return (await this.parts.ask(node, MEMBERS_TOPIC, query, STATEMENT_TIMEOUT_MS)) as MembersReply;
  }

  private isAsleep({ name, registration }: StoredMember): boolean {
    return !this.parts.index.lookup(name) && !this.parts.tombstones.has(registration);
  }

  private add(members: readonly StoredMember[]): void {
    for (const member of members) {
      const previous = this.sleepers.get(member.name);
      if (previous) this.sleepers.remove(previous);
      if (!this.isAsleep(member)) continue;
      this.sleepers.add(sleeperOf(member));
      if (!this.isReviewing) void this.review();
    }
  }

  /** Runs for as long as there are sleepers. */
  private async review(): Promise<void> {
    const { sleepers, unmarked, parts } = this;
    this.isReviewing = true;
    do {
      await delay(parts.runtime, REVIEW_MS);
      const page: Row[] = [];
      const isPoller = parts.dueReminders?.isPoller;
      const visit = (row: Row): void => {
        if (!this.isAsleep(row)) return sleepers.remove(row);
        if (page.length < MAX_BATCH_NAMES) page.push(row);
        if (isPoller || (unmarked.has(row.name) && parts.roster?.isActive))
          parts.dueReminders?.wakeIfAsleep(row, true);
      };
      await new Promise<void>((done) => runSliced(parts.runtime, sleepers.visibleRows(), visit, done));
      await this.reread(page).catch((error: unknown) =>
        parts.logger.debug(`Failed to check the sleeping members of groups: ${messageOf(error)}`),
      );
    } while (!sleepers.visibleRows().next().done);
    unmarked.clear();
    this.isReviewing = false;
  }

  /** Replaces sleepers with what the store has, which also moves them to the end of the list. */
  private async reread(rows: readonly Row[]): Promise<void> {
    const stored = await this.storedAmong(rows);
    for (const row of rows) this.sleepers.remove(row);
    this.add(stored.filter(({ type }) => this.isWanted(type)));
  }

  /** See `StoredMembers.among`. Resolves to the rows themselves if no node can check them. */
  private async storedAmong(rows: readonly Row[]): Promise<readonly StoredMember[]> {
    const [source] = this.nodesWithStore();
    if (!source || rows.length === 0) return rows;
    const stored = await this.ask(source.id, { names: rows.map(({ name }) => name) });
    return Array.isArray(stored) ? stored : rows;
  }
}

/** Returns a row for a worker that has none in the registry. Its messages are routed by name. */
export function sleeperOf(member: StoredMember): Row {
  return new Row(
    { ...storedMemberOf(member), args: null, flags: 0, status: RowStatus.suspended },
    member.node,
  );
}
