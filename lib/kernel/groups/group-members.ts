// Knows the members of each group. Most are in the registry. But after a full cluster restart, stored members have no row
// until `MemberSweep` wakes them, so a node lists those as sleepers, and a group message wakes them like any other.
//
// A node searches for a type's sleepers once, when it first sees a node with that type. It asks the oldest such node, which is the
// only one that may have to scan the store.
import { messageOf } from '../../common/errors/thrown.js';
import { backoffMs, jitteredDelay, delay } from '../../common/runtime/backoff.js';
import { runSliced } from '../../common/runtime/slices.js';
import type { NodeId, NodeInfo } from '../../protocol/node-info.js';
import { MAX_BATCH_NAMES, STATEMENT_TIMEOUT_MS } from '../../stores/index.js';
import type { Members } from '../cluster/members.js';
import type { StoreStatus } from '../durability/connection/store-connection.js';
import { type StoredMember, storedMemberOf, type StoredMembers } from '../durability/store/stored-members.js';
import type { MemberSource } from '../messaging/group-messages.interface.js';
import { RegistryIndex } from '../registry/registry-index.js';
import { Row, RowStatus } from '../registry/row.js';
import type { DueReminders } from '../sleep/due-reminders.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import type { OutdatedGroups } from './outdated-groups.js';

export const MEMBERS_TOPIC = 'sleeping-members';

const JOINING = 'this node is still joining';
const RETRY_MS = 20;
const RETRY_MAX_MS = 500;
/** Publishes stop waiting after this many failed searches in a row. A single search can time out just because many members are waking. */
const MAX_FAILURES = 3;
/** How often a page of the sleepers is compared with the store. Their rows may have been deleted. */
const REVIEW_MS = 1_000;

/** Asks for a node's sleepers of some types, or for the stored members among some names. */
export type MembersQuery =
  | { readonly types: readonly string[] }
  | { readonly names: readonly string[]; readonly ifCurrent: boolean };

/** The members, or false if the peer doesn't know them yet. */
type MembersReply = StoredMember[] | false;

export interface GroupMembersParts extends Pick<
  RegistrationParts,
  'self' | 'runtime' | 'logger' | 'index' | 'tombstones' | 'roster' | 'idleWaiters' | 'completeness'
> {
  readonly members: Members;
  readonly storeConnection: StoreStatus | undefined;
  readonly storedMembers: StoredMembers | undefined;
  readonly dueReminders: Pick<DueReminders, 'wakeIfAsleep' | 'isPoller'> | undefined;
  ask(node: NodeId, topic: string, query: MembersQuery, timeoutMs: number): Promise<unknown>;
  sleeperFound(row: Row): void;
  /** Called when `whyIncomplete` has become `undefined`. */
  completed(): void;
}

export class GroupMembers implements MemberSource {
  whyIncomplete: string | undefined = JOINING;
  private readonly sleepers = new RegistryIndex({
    rowChanged: () => undefined,
    rowContested: () => undefined,
  });
  /** The sleepers whose rows may lack the mark, so that `MemberSweep` wouldn't find them. */
  private readonly unmarked = new Set<string>();
  /** The types whose sleepers are known. */
  private readonly known = new Set<string>();
  private readonly searching = new Set<string>();
  private failure: string | undefined;
  private failures = 0;
  private retries = 0;
  /** False until the registry was first complete. A node can be up without the rows of a peer that has just crashed. */
  private hasRegistry = false;
  private isReviewing = false;

  constructor(
    private readonly parts: GroupMembersParts,
    readonly outdated: OutdatedGroups,
  ) {}

  get isSearching(): boolean {
    return this.searching.size > 0 && this.whyIncomplete !== undefined && this.failures < MAX_FAILURES;
  }

  of(group: string): Row[] {
    const { index } = this.parts;
    const members = [...index.membersOf(group)];
    for (const row of this.sleepers.membersOf(group))
      if (this.isAsleep(row) && !index.get(row.name)?.groups.includes(group)) members.push(row);
    return members;
  }

  hasSleeper(name: string, registration?: string): boolean {
    const row = this.sleepers.get(name);
    return row !== undefined && row.registration === (registration ?? row.registration) && this.isAsleep(row);
  }

  groupNames(): string[] {
    const sleeping = this.sleepers.groupNames().filter((group) => this.of(group).length > 0);
    return [...new Set([...this.parts.index.groupNames(), ...sleeping])];
  }

  /** Starts the searches that are missing. Called when a node is up. */
  check(): void {
    const { known, searching, whyIncomplete: before } = this;
    if (before === JOINING && this.parts.members.self.status === 'joining') return;
    const missing = new Set<string>();
    const sources = this.nodesWithStore().filter(({ store }) =>
      store?.resident?.some((type) => !known.has(type)),
    );
    sources.sort((a, b) => a.firstIncarnation - b.firstIncarnation || (a.id < b.id ? -1 : 1));
    for (const { id, store } of sources) {
      const types = store!.resident!.filter((type) => !known.has(type));
      const unsought = types.filter((type) => !searching.has(type));
      for (const type of types) missing.add(type);
      if (unsought.length > 0) void this.search(id, unsought);
    }
    this.hasRegistry ||= this.parts.completeness.isComplete;
    if (before === JOINING) void this.awaitRegistry();
    const whyPartial = this.hasRegistry ? undefined : "this node doesn't have every node's workers yet";
    this.whyIncomplete =
      missing.size > 0 ? (this.failure ?? 'the store is still being searched') : whyPartial;
    if (before === this.whyIncomplete) return;
    this.parts.idleWaiters.recheck();
    if (this.whyIncomplete === undefined) this.parts.completed();
  }

  membershipChanged(): void {
    if (!this.hasRegistry) this.check();
  }

  /** No single event says that the registry is complete, and missing that moment would fail every group call. */
  private async awaitRegistry(): Promise<void> {
    while (!this.hasRegistry) {
      await delay(this.parts.runtime, RETRY_MAX_MS);
      this.membershipChanged();
    }
  }

  /** Forgets the types that have gained `idleMs`, whose members now fall asleep unnoticed. */
  nodeDown(): void {
    for (const type of this.known) if (this.maySleep(type) && !this.isResident(type)) this.known.delete(type);
  }

  /** Keeps a member that has lost its visible row but is still stored, for example because its last host has left. */
  rowRemoved(row: Row): void {
    const { name, type } = row;
    if (row.isPinned || !this.isAsleep(row) || !this.isWanted(type)) return;
    const keep = (members: readonly StoredMember[]): void => {
      this.add(members);
      if (this.sleepers.get(name) && this.maySleep(type)) this.unmarked.add(name);
    };
    // A new registration that fails to start leaves nothing in the store, but a restart does.
    if (row.status === RowStatus.starting) this.storedAmong([row]).then(keep, () => keep([row]));
    else keep([row]);
  }

  async answer(query: MembersQuery): Promise<MembersReply> {
    if ('names' in query) return this.parts.storedMembers?.among(query.names, query.ifCurrent) ?? false;
    if (query.types.every((type) => this.known.has(type)))
      return [...this.sleepers.visibleRows()]
        .filter(({ type }) => query.types.includes(type))
        .map(storedMemberOf);
    if (this.failures >= MAX_FAILURES) throw new Error(this.failure);
    return false;
  }

  private isWanted(type: string): boolean {
    return this.known.has(type) || this.isResident(type);
  }

  /** True if some node keeps the type's members awake. */
  private isResident(type: string): boolean {
    return this.nodesWithStore().some(({ store }) => store?.resident?.includes(type));
  }

  /** True if some node, even a leaving one, saves the type's members without the mark. */
  maySleep(type: string): boolean {
    const { members } = this.parts;
    return [members.self, ...members.peers()].some(
      ({ info: { store } }) => store?.types.includes(type) && !store.resident?.includes(type),
    );
  }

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
      this.failures = 0;
    } catch (error) {
      this.failure = messageOf(error);
      this.failures++;
    }
    for (const type of types) if (isDone) this.known.add(type);
    if (!isDone) await jitteredDelay(this.parts, backoffMs(RETRY_MS, this.retries++, RETRY_MAX_MS));
    for (const type of types) this.searching.delete(type);
    this.check();
  }

  private async searchStore(types: readonly string[]): Promise<boolean> {
    const storedMembers = this.parts.storedMembers!;
    for await (const page of storedMembers.marked(types)) this.add(page);
    for await (const page of storedMembers.unmarked(types)) {
      this.add(page);
      for (const { name } of page) if (this.sleepers.get(name)) this.unmarked.add(name);
    }
    void this.recordScan(storedMembers, types);
    return true;
  }

  /** Waits until every member has saved its mark. After a restart before that, only another scan would find it. */
  private async recordScan(storedMembers: StoredMembers, types: readonly string[]): Promise<void> {
    const { runtime, logger } = this.parts;
    // The second round leaves time for the last saves.
    for (let quietRounds = 0; quietRounds < 2;) {
      await delay(runtime, REVIEW_MS);
      const isQuiet = this.unmarked.size === 0 && !types.some((type) => this.maySleep(type));
      quietRounds = isQuiet ? quietRounds + 1 : 0;
    }
    await storedMembers
      .recordScan(types)
      .catch((error: unknown) =>
        logger.debug(`Failed to record the scan for group members: ${messageOf(error)}`),
      );
  }

  private async askPeer(peer: NodeId, types: readonly string[]): Promise<boolean> {
    const { storedMembers, storeConnection } = this.parts;
    const sleepers = await this.ask(peer, { types });
    if (!Array.isArray(sleepers)) return false;
    this.add(sleepers);
    // The peer leaves out a member whose row it has, although that row may still be on its way here.
    if (storedMembers && storeConnection?.outage === undefined)
      for await (const page of storedMembers.marked(types)) this.add(page);
    return true;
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
      const row = sleeperOf(member);
      this.sleepers.add(row);
      this.parts.sleeperFound(row);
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
  async storedAmong(rows: readonly Row[], ifCurrent = false): Promise<readonly StoredMember[]> {
    const source = this.nodesWithStore()[0];
    if (!source || rows.length === 0) return rows;
    const stored = await this.ask(source.id, { names: rows.map(({ name }) => name), ifCurrent });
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
