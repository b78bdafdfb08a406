// A worker's groups belong to its running activation. They're in its registry row, where a change applies immediately,
// so that a handler that has joined misses no message. A stored worker saves them with its next revision. If the
// handler fails, its changes are undone, but never one that other code has made since.
import type { RegistrationParts } from '../registration/registration-parts.js';
import type { Row } from '../registry/row.js';
import { type CallScope, scopeStorage } from '../workers/handlers/call-scope.js';
import type { OwningActivation } from '../workers/handlers/owning-activation.interface.js';
import type { BackgroundWork, GroupServices } from '../workers/handlers/worker-services.interface.js';
import { RESIDENTS } from '../../protocol/hidden-group.js';

/** What an activation that has changed its groups since its start has to remember. */
interface History {
  /** The latest groups that all peers have acknowledged. */
  shared: readonly string[];
  /** What `shared` was at the node's latest separation. A successor on the other side has started with these. */
  atSeparation: readonly string[];
  /** The number of that separation. */
  separations: number;
  /** The handler that has made the latest changes, and whether the worker was in each of those groups before. */
  undo?: { readonly scope: CallScope; readonly wasMember: Map<string, boolean> } | undefined;
}

export interface ActivationGroupsParts extends Pick<
  RegistrationParts,
  'rows' | 'host' | 'logPublisher' | 'membership' | 'idleWaiters'
> {
  /** True if a conflict has run the worker's `begin` hook. Its cleanup must not remove the winner from a group. */
  hasBegunToYield(name: string): boolean;
}

export class ActivationGroups implements GroupServices {
  /** The number of changes that other nodes may not know yet. A drain waits for them, because replies do. */
  size = 0;
  /** The number of peers that have failed, each of which may only be partitioned. */
  private failures = 0;
  private readonly histories = new WeakMap<OwningActivation, History>();

  constructor(private readonly parts: ActivationGroupsParts) {}

  nodeFailed(): void {
    this.failures++;
  }

  staysAwake(name: string): boolean {
    const row = this.parts.rows.get(name);
    return row !== undefined && (row.groups.length > 0 || row.staysAwake);
  }

  /** True if the worker's running activation has joined or left a group since its start. */
  hasChanged(name: string): boolean {
    const worker = this.parts.host.liveActivation(name);
    return worker !== undefined && this.histories.has(worker);
  }

  change(name: string, group: string, joins: boolean): Promise<void> | undefined {
    const { rows, host, hasBegunToYield } = this.parts;
    const [row, worker] = [rows.get(name), host.liveActivation(name)];
    if (!row || !worker || (!joins && hasBegunToYield(name))) return undefined;
    if (row.groups.includes(group) === joins) return worker.groupsKnown;
    const scope = scopeStorage.getStore();
    const history = this.historyOf(worker, row);
    if (history && scope && scope === worker.undoableScope) {
      if (history.undo?.scope !== scope) history.undo = { scope, wasMember: new Map() };
      if (!history.undo.wasMember.has(group)) history.undo.wasMember.set(group, !joins);
    } else history?.undo?.wasMember.delete(group);
    this.changeOwn(worker, row, group, joins);
    if (!worker.runsHandler) worker.fields?.saveSoon();
    return this.announceOwn(worker, row);
  }

  setBackgroundWork(name: string, work: BackgroundWork): void {
    const { rows } = this.parts;
    const row = rows.get(name);
    if (!row) return;
    const joins = work === 'resident';
    rows.setStaysAwake(row, work === 'awake');
    if (row.groups.includes(RESIDENTS) !== joins)
      void scopeStorage.run(undefined, () => this.change(name, RESIDENTS, joins));
  }

  keep(name: string): void {
    const worker = this.parts.host.liveActivation(name);
    const history = worker && this.histories.get(worker);
    if (history && history.undo?.scope === scopeStorage.getStore()) history.undo = undefined;
  }

  undo(name: string, scope: object): void {
    const [row, worker] = [this.parts.rows.get(name), this.parts.host.liveActivation(name)];
    const history = worker && this.histories.get(worker);
    if (!row || !worker || history?.undo?.scope !== scope) return;
    for (const [group, wasMember] of history.undo.wasMember) this.changeOwn(worker, row, group, wasMember);
    history.undo = undefined;
    void this.announceOwn(worker, row);
  }

  /** Makes a change that no rollback undoes, and resolves once every responsive node knows it. The caller saves it. */
  changeFromOutside(row: Row, group: string, joins: boolean): Promise<void> {
    const worker = this.parts.host.liveActivation(row.name)!;
    const { durable } = worker;
    this.historyOf(worker, row)?.undo?.wasMember.delete(group);
    if (durable?.capturedGroups) durable.capturedGroups = withChange(durable.capturedGroups, group, joins);
    this.parts.rows.changeGroup(row, group, joins);
    // A worker that has left its last group may still have that group's messages coming.
    worker.noteActivity();
    return this.announce(worker, row);
  }

  /** Gives a conflict's winner the groups of the newer activation, and repeats the changes that this one can't have seen. */
  adopt(row: Row, newer: Row): void {
    const worker = this.parts.host.liveActivation(row.name);
    const history = worker && this.historyOf(worker, row);
    const own = changesBetween(history?.atSeparation ?? row.groups, row.groups);
    const merged = own.reduce((groups, [group, joins]) => withChange(groups, group, joins), newer.groups);
    for (const [group, joins] of changesBetween(row.groups, merged))
      this.parts.rows.changeGroup(row, group, joins);
    if (!history) return;
    history.atSeparation = newer.groups;
    history.shared = row.groups;
  }

  /** A start has none, because every activation repeats its changes. */
  private historyOf(worker: OwningActivation, { groups, isRunning }: Row): History | undefined {
    if (!isRunning) return undefined;
    const separations = this.failures + this.parts.membership.stall.count;
    const history = this.histories.get(worker) ?? { shared: groups, atSeparation: groups, separations };
    if (history.separations !== separations) history.atSeparation = history.shared;
    history.separations = separations;
    this.histories.set(worker, history);
    return history;
  }

  private changeOwn({ durable, hosted }: OwningActivation, row: Row, group: string, joins: boolean): void {
    if (durable && hosted.isStored) durable.capturedGroups ??= row.groups;
    this.parts.rows.changeGroup(row, group, joins);
  }

  /** Like `announce`, but the worker's replies wait for it too. */
  private announceOwn(worker: OwningActivation, row: Row): Promise<void> {
    this.size++;
    const known = (worker.groupsKnown = this.announce(worker, row));
    return known.then(() => {
      if (worker.groupsKnown === known) worker.groupsKnown = undefined;
      if (--this.size === 0) this.parts.idleWaiters.recheck();
    });
  }

  /** Resolves once every responsive node knows the row's current groups. */
  private async announce(worker: OwningActivation, row: Row): Promise<void> {
    const { groups } = row;
    const isKnownToAll = await this.parts.logPublisher.whenKnown();
    const history = this.histories.has(worker) ? this.historyOf(worker, row) : undefined;
    if (history && isKnownToAll) history.shared = groups;
  }
}

function withChange(groups: readonly string[], group: string, joins: boolean): readonly string[] {
  const others = groups.filter((one) => one !== group);
  return joins ? [...others, group] : others;
}

/** Returns the joins and leaves that turn one list of groups into another. */
export function changesBetween(
  before: readonly string[],
  after: readonly string[],
): Array<readonly [group: string, joins: boolean]> {
  if (before === after) return [];
  const [old, current] = [new Set(before), new Set(after)];
  return [...new Set([...before, ...after])].flatMap((group) =>
    old.has(group) === current.has(group) ? [] : [[group, current.has(group)] as const],
  );
}
