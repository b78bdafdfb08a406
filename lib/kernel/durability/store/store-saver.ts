// Persists the state of this node's workers to the application's store, instead of replicating it (guarantees
// P9 and P10). Each activation claims its name in the store. Once a later activation has claimed the name,
// the store rejects the earlier activation's writes.
import { WorkerStartError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import { withoutStack } from '../../../common/errors/without-stack.js';
import type { NodeId } from '../../../protocol/node-info.js';
import type { HybridLogicalClock } from '../../../common/runtime/hybrid-logical-clock.js';
import { isSameList } from '../../../common/collections/same-list.js';
import { withProperties } from '../../../common/collections/with-properties.js';
import { type ClaimRequest, RowFormat, type StoredWorker, StoreError } from '../../../stores/index.js';
import type { OwnRows } from '../../tracker/own-rows.js';
import type { Row } from '../../tracker/row.js';
import type { Tombstones } from '../../tracker/tombstones.js';
import type { SavedStateSource } from '../../workers/state/durable-state.js';
import { alwaysHasState } from '../../workers/api/worker-definition.interface.js';
import type { ActivationSpec, WorkerHost } from '../../workers/worker-host.interface.js';
import {
  contentsOfClaim,
  NO_CONTENTS,
  type RowContents,
  RowWriter,
  type RowWriterParts,
} from './row-writer.js';
import type { StoreConnection } from './store-connection.js';
import type { Claimed, StoredNames } from './stored-names.js';
import type { PreviousRow } from '../replicas/found-replicas.js';
import type { RegistryIndex } from '../../tracker/registry-index.js';
import type { ClaimChecks } from './claim-checks.js';
import type { Roster } from './roster.js';
import { reportPossibleLoss, type StateLossParts } from '../../workers/state/state-loss.js';

/** Other nodes recognize this text, so it must not change. */
const NAME_TAKEN = 'the store has a different registration with the same name';

/** Describes where a starting worker comes from. */
export interface StartOrigin {
  /** True if the registration existed before this start and already has a row in the registry. */
  readonly isRestart: boolean;
  /** The worker's last row, which says where its replicas should be. */
  readonly previous?: PreviousRow | undefined;
  /**
   * True if the worker is being woken, so its registration should be in the store. A missing registration
   * means that the worker was unregistered.
   */
  readonly isAsleep?: boolean | undefined;
  /** The result of claiming the name in the store, if that has already been done for this start. */
  readonly claimed?: Claimed | undefined;
}

/** The persistence status of one local worker's state. */
interface StoredState {
  readonly name: string;
  /**
   * The fencing token under which this activation has claimed its name in the store. `undefined` until the
   * store grants the claim (after a move, for example).
   */
  claim: number | undefined;
  /** The worker's state, or `undefined` until the worker has started. */
  state: SavedStateSource | undefined;
  /**
   * The row's revision when this activation first claimed it. If the claim is lost and the row then has a higher
   * revision, another activation has written it.
   */
  claimedRevision: number | undefined;
  /** The node that the worker moved from, which must still have the claim for the worker to continue. */
  source?: NodeId | undefined;
  /** Called when the next attempt to save fails. */
  onFailure?: (() => void) | undefined;
  /** The latest revision in the store. */
  savedRevision: number;
  /** The worker's groups as saved in the store. */
  savedGroups: readonly string[] | undefined;
  contents: RowContents;
  isSaving: boolean;
}

/**
 * Thrown if the store has a different registration for this name, and that registration's worker isn't
 * running anywhere.
 */
export class StoredNameError extends WorkerStartError {
  constructor(
    readonly worker: StoredWorker,
    /** This node's claim on the name, or `undefined` if the store rejected the claim. */
    readonly claimed: Claimed | undefined,
  ) {
    super(worker.name, NAME_TAKEN);
  }
}

/** Returns true for a `StoredNameError`, and for its message, which is all that the target of a move reports. */
export function isStoredNameFailure(failure: unknown): boolean {
  return failure instanceof StoredNameError || (typeof failure === 'string' && failure.endsWith(NAME_TAKEN));
}

/** Thrown if a sleeping worker was unregistered before it could be woken. */
export class EndedAsleepError extends WorkerStartError {
  constructor(name: string) {
    super(name, 'it was unregistered');
  }
}

export interface StoreSaverParts extends RowWriterParts, StateLossParts {
  readonly self: NodeId;
  readonly clock: HybridLogicalClock;
  readonly rows: OwnRows;
  readonly index: Pick<RegistryIndex, 'rowsOf'>;
  readonly roster: Pick<Roster, 'whenClaimable'>;
  readonly claimChecks: Pick<ClaimChecks, 'find' | 'isLinearizable'>;
  readonly tombstones: Tombstones;
  readonly host: WorkerHost;
  /**
   * Called when another activation has claimed the name. The worker stops on this node and may restart later.
   */
  claimLost(row: Row): void;
  /**
   * Called when the database permanently rejects the worker's state. The worker restarts from its last saved
   * state.
   */
  stateRejected(row: Row, error: Error): void;
  /** Called when the registration is no longer in the store. */
  registrationGone(row: Row): void;
  /** True if a node may still be running behind a network partition. */
  isAnyNodeSilent(): boolean;
  /**
   * Resolves to true if any member has unregistered the worker, or to `undefined` if it's too early to tell.
   */
  hasEnded(row: Row): Promise<boolean | undefined>;
}

export class StoreSaver {
  private readonly states = new Map<string, StoredState>();
  /** New registrations whose workers are starting. */
  private readonly inserted = new Set<string>();
  private readonly writer: RowWriter;

  constructor(
    private readonly parts: StoreSaverParts,
    private readonly storeConnection: StoreConnection,
    private readonly names: StoredNames,
  ) {
    this.writer = new RowWriter(parts, storeConnection);
  }

  /**
   * Claims a worker's name and starts the worker with its stored state. Fails if the store is unavailable.
   *
   * @param recover starts a worker that has no stored state, for example because its class didn't use the
   * store before
   * @throws StoredNameError, EndedAsleepError, StoreError, or any error from `WorkerHost.start`
   */
  async start(
    spec: ActivationSpec,
    row: Row,
    { isRestart, previous, isAsleep = false, claimed }: StartOrigin,
    recover: (spec: ActivationSpec) => Promise<void> | void,
  ): Promise<void> {
    const { host, rows, tombstones } = this.parts;
    const { names } = this;
    const { registration, groups } = row;
    const { name, type, args, fence } = spec;
    // If the store has an earlier registration with the same name, a new registration claims that one too.
    // The earlier registration's worker then starts instead.
    const expected = isRestart || isAsleep ? registration : undefined;
    const claimName = async (request: Pick<ClaimRequest, 'registration' | 'insert'>): Promise<Claimed> => {
      const reply = await names.claim({ name, ...request }, fence);
      // A canceled start must not insert a row, or replace the status of the name's next activation.
      spec.assertWanted?.();
      return reply;
    };
    const claimable = claimed ? undefined : this.parts.roster.whenClaimable(name, type);
    if (claimable) await claimable.then(() => this.assertStillWanted(spec));
    let { result, claim } = claimed ?? (await claimName({ registration: expected }));
    if (
      result.worker &&
      result.worker.registration !== registration &&
      tombstones.has(result.worker.registration)
    ) {
      await names.discard(result.worker);
      ({ result, claim } = await claimName({ registration: expected }));
    }
    if (!result.isDone && !result.worker) {
      if (isAsleep) throw new EndedAsleepError(name);
      // A worker without state isn't stored until it sets its first reminder.
      if (!alwaysHasState(host.definition(type) ?? {})) return recover(spec);
      const insert = { registration, type, args, groups };
      this.inserted.add(registration);
      ({ result, claim } = await claimName({ registration, insert }));
      if (isRestart && !previous?.replicaNodes?.length)
        this.stateLost(row, 'its node is gone, and the store has no row for it');
    }
    const found = result.worker;
    // Every wake through `ref()` takes this path.
    if (found && found.registration !== registration)
      throw withoutStack(() => new StoredNameError(found, result.isDone ? { result, claim } : undefined));
    if (!result.isDone)
      throw new WorkerStartError(name, `${result.worker?.node ?? 'another node'} has claimed its state`);
    const { state, worker, isCleared } = result;
    const contents = contentsOfClaim(result, true);
    const entries = contents.position === 'found' ? await this.writer.load(worker, spec) : undefined;
    const savedRevision = worker.revision;
    // The registry forgets a worker's groups while it sleeps.
    if (!isRestart && worker.groups.length > 0) rows.setGroups(row, worker.groups);
    const savedGroups = isSameList(worker.groups, row.groups) ? row.groups : undefined;
    const status = { claim, claimedRevision: savedRevision, savedRevision, savedGroups, contents };
    this.states.set(name, { name, state: undefined, isSaving: false, ...status });
    await (state
      ? host.start(
          withProperties(spec, {
            fields: state,
            entries,
            revision: savedRevision,
            isSaved: true,
            isFresh: isCleared,
          }),
        )
      : recover(spec));
    this.inserted.delete(registration);
  }

  /** Called after a claim has waited for the roster. If a partition has healed since, the name may be in use. */
  private assertStillWanted({ name, assertWanted }: ActivationSpec): void {
    const { index, self } = this.parts;
    assertWanted?.();
    const rival = index.rowsOf(name).find((row) => row.node !== self && row.isRunning && !row.orphaned);
    if (rival) throw new WorkerStartError(name, `it is running on ${rival.node}`);
  }

  /**
   * Removes a new registration from the store after its worker failed to start. Returns `undefined` if
   * there's nothing to remove.
   */
  withdraw(row: Row): Promise<unknown> | undefined {
    return this.inserted.delete(row.registration) ? this.names.remove(row) : undefined;
  }

  /**
   * Called when a worker has a new revision to persist.
   *
   * @param source the node that persisted the state so far, if the worker has just moved here
   */
  stateChanged(row: Row, state: SavedStateSource, source?: NodeId): void {
    // A worker that is moving here is saved once the source node releases it.
    if (row.isPrepared) return;
    const { name } = row;
    let stored = this.states.get(name);
    if (!stored || (stored.state && stored.state !== state)) {
      const status = {
        claim: undefined,
        claimedRevision: undefined,
        savedRevision: 0,
        savedGroups: undefined,
        contents: NO_CONTENTS,
      };
      stored = { name, state, source, isSaving: false, ...status };
      this.states.set(name, stored);
    }
    stored.state = state;
    if (!stored.isSaving) void this.save(stored, state);
  }

  /**
   * Calls `done` with true once a worker's latest revision is saved, or with false if the store is failing. Doesn't
   * call it if the worker stops first.
   */
  awaitSave(name: string, done: (isSaved: boolean) => void): void {
    const stored = this.states.get(name);
    if (!stored?.state || stored.state.isSaved) return done(true);
    if (this.storeConnection.failureOf(name) !== undefined) return done(false);
    const finish = (isSaved: boolean): void => {
      if (stored.onFailure !== onFailure) return;
      stored.onFailure = undefined;
      done(isSaved);
    };
    const onFailure = (): void => finish(false);
    stored.onFailure = onFailure;
    return stored.state.whenSaved(
      () => finish(true),
      () => undefined,
    );
  }

  /** True if the worker's row has entries, as far as this node knows. Releases before 0.4 can't claim such a row. */
  hasEntries(name: string): boolean {
    return this.states.get(name)?.contents.format === RowFormat.entries;
  }

  /**
   * Calls `done` with true if the store still has the activation's claim and its last saved revision, or if the check
   * may be skipped. Doesn't call it if the worker stops first.
   */
  async checkClaim({ name, type }: Row, done: (isHeld: boolean) => void): Promise<void> {
    const stored = this.states.get(name);
    if (stored?.claim === undefined) return done(false);
    const { claim, savedRevision } = stored;
    const isWanted = (): boolean => this.states.get(name) === stored;
    const found = await this.parts.claimChecks.find(name, type, () => {
      stored.onFailure?.();
      return isWanted();
    });
    if (!isWanted()) return undefined;
    if (found === 'skipped') return done(true);
    return done(found?.fence === claim && found.node === this.parts.self && found.revision >= savedRevision);
  }

  /** True if the worker's activation has claimed its name, as far as this node knows. */
  hasClaim(name: string): boolean {
    return this.states.get(name)?.claim !== undefined;
  }

  /**
   * Saves a worker's state again if its database row is missing or outdated, for example after a backup was
   * restored. Called before an idle worker sleeps, because no later save would detect the loss.
   */
  async verify(name: string): Promise<void> {
    const stored = this.states.get(name);
    const { host, rows } = this.parts;
    // A worker that has never saved has nothing to lose.
    if (!stored || stored.savedRevision === 0) return;
    const { savedRevision } = stored;
    await this.names.ifAvailable(name, async () => {
      const found = await this.storeConnection.searches.add({ name });
      const isIntact =
        found?.registration === rows.get(name)?.registration && (found?.revision ?? 0) >= savedRevision;
      if (!isIntact && this.states.get(name) === stored) host.stateOf(name)?.renew();
    });
  }

  /** True if a worker's groups in the store differ from those in the registry. */
  lacksGroups(name: string): boolean {
    const stored = this.states.get(name);
    return stored?.claim !== undefined && stored.savedGroups !== this.parts.rows.get(name)?.groups;
  }

  /** Called when an activation stops. Its unsaved changes were never acknowledged, so they're discarded. */
  stateEnded(name: string): void {
    this.states.delete(name);
  }

  /** Saves the latest revision until the store is up to date. Retries with exponential backoff. */
  private async save(stored: StoredState, state: SavedStateSource): Promise<void> {
    const { storeConnection } = this;
    const { name } = stored;
    let failures = 0;
    stored.isSaving = true;
    while (
      this.isCurrent(stored, state) &&
      (stored.claim === undefined || stored.savedRevision < state.revision || this.lacksGroups(name))
    ) {
      try {
        await (stored.claim === undefined
          ? this.claimMoved(stored, state)
          : this.write(stored, stored.claim, state));
        if (failures > 0) storeConnection.unsaved--;
        failures = 0;
      } catch (error) {
        if (failures === 0) storeConnection.unsaved++;
        if (this.isCurrent(stored, state)) this.saveFailed(stored, error, failures === 0);
        if (this.isCurrent(stored, state)) stored.onFailure?.();
        await storeConnection.backOff(failures++);
      }
    }
    if (failures > 0) storeConnection.unsaved--;
    stored.isSaving = false;
  }

  private saveFailed({ name, claim, state }: StoredState, error: unknown, isFirst: boolean): void {
    const { rows, logger, stateRejected } = this.parts;
    const row = rows.get(name);
    // Without a claim, the store may not have a state to restart from.
    if (row && claim !== undefined && error instanceof StoreError && error.failure === 'rejected') {
      logger.warn(
        `${error.message}. The worker drops its unsent casts, and restarts from its last saved state`,
      );
      state?.reject();
      stateRejected(row, error);
    } else if (isFirst && this.storeConnection.outage === undefined) {
      // An outage is logged once for all workers.
      logger.warn(`${messageOf(error)}. Calls to this worker wait while the save is retried`);
    }
  }

  private async write(stored: StoredState, claim: number, state: SavedStateSource): Promise<void> {
    const { rows, self } = this.parts;
    const { name } = stored;
    const groups = rows.get(name)?.groups;
    const target = {
      name,
      fence: claim,
      node: self,
      groups: stored.savedGroups === groups ? undefined : groups,
    };
    const { revision, result, contents } = await this.writer.write(target, stored.contents, state);
    if (!this.isCurrent(stored, state)) return;
    if (contents) stored.contents = contents;
    if (result.isDone) stored.savedGroups = groups;
    if (result.isDone || contents?.revision === revision) return this.saved(stored, state, revision);
    // The row isn't what this node expected, but it still has the claim. `save` will try again.
    if (contents) return undefined;
    const { worker } = result;
    const row = rows.get(name);
    if (!row || (worker && worker.fence >= claim)) return this.refused(stored, worker);
    if (worker?.registration !== row.registration) return this.rowMissing(stored, state, row, worker);
    // The database crashed before the claim reached its disk, or was restored from a backup. `save` will
    // claim the name again.
    stored.claim = undefined;
    return undefined;
  }

  /**
   * Handles a worker whose database row has disappeared, for example because a backup was restored or Redis
   * evicted the row. This activation may have the only copy of the state, so it writes the row again, unless
   * that could undo an `unregister`.
   *
   * @param earlier the row of an earlier registration with the same name, if a backup restored one
   */
  private async rowMissing(
    stored: StoredState,
    state: SavedStateSource,
    row: Row,
    earlier: StoredWorker | undefined,
  ): Promise<void> {
    const { logger, claimChecks, isAnyNodeSilent, hasEnded } = this.parts;
    // A silent node may have unregistered the worker, and can't be asked. So may one that was never a member, which
    // a linearizable worker has to allow for.
    const isExplained = claimChecks.isLinearizable(row.type) || isAnyNodeSilent() || (await hasEnded(row));
    if (!this.isCurrent(stored, state)) return undefined;
    if (isExplained === undefined)
      throw new Error(
        `The row of "${row.name}" is missing, and not all nodes have confirmed that they didn't unregister it`,
      );
    if (isExplained) return this.refused(stored, earlier);
    if (earlier) await this.names.discard(earlier);
    logger.warn(
      `The row of ${row.type} "${row.name}" was missing from the store, so it's being written again from the worker's memory. ` +
        'Was a backup restored, or a key evicted? To delete a worker, use unregister()',
    );
    stored.claim = undefined;
    stored.savedRevision = 0;
    return undefined;
  }

  /** Claims the name in the store for a worker that moved here with its state, or whose claim was lost. */
  private async claimMoved(stored: StoredState, state: SavedStateSource): Promise<void> {
    const { name } = stored;
    const row = this.parts.rows.get(name);
    if (!row) return this.stateEnded(name);
    const { registration, type, args, groups, fence } = row;
    // See `rowMissing`.
    const mustExist =
      stored.source !== undefined && state.foundRevision > 0 && this.parts.claimChecks.isLinearizable(type);
    const insert = mustExist ? undefined : { registration, type, args, groups };
    // Never override the claim of a third activation, which may have acknowledged changes. Comparing revisions
    // isn't enough, because it and a stale source both count up from the same one.
    const claim = { name, fence, node: this.parts.self, registration, insert, ifNode: stored.source };
    const result = await this.storeConnection.claims.add(claim);
    if (!this.isCurrent(stored, state)) return undefined;
    if (!result.isDone || result.worker.revision > (stored.claimedRevision ?? state.foundRevision))
      return this.refused(stored, result.worker);
    stored.claim = fence;
    // If the claim was lost, the row may come from a backup, whose revision of the same number can have other entries.
    const isFound = stored.claimedRevision === undefined && result.worker.revision === state.foundRevision;
    stored.contents = contentsOfClaim(result, isFound);
    stored.claimedRevision ??= result.worker.revision;
    stored.source = undefined;
    state.rowClaimed(result.state);
    stored.savedGroups = isSameList(result.worker.groups, groups) ? groups : undefined;
    if (result.worker.revision === state.revision) this.saved(stored, state, state.revision);
    return undefined;
  }

  private saved(stored: StoredState, state: SavedStateSource, revision: number): void {
    stored.savedRevision = revision;
    // Do this last, because the replies that it sends can stop the worker.
    state.markSaved(revision);
  }

  private refused({ name, state }: StoredState, worker: StoredWorker | undefined): void {
    const { rows, clock, tombstones, claimLost, registrationGone } = this.parts;
    this.states.delete(name);
    const row = rows.get(name);
    if (!row) return undefined;
    state?.reject();
    if (worker?.registration === row.registration) {
      clock.observe(worker.fence);
      return claimLost(row);
    }
    const why = worker
      ? NAME_TAKEN
      : 'its row is missing from the store, and an unreachable node may have unregistered it';
    if (!tombstones.has(row.registration)) this.stateLost(row, why);
    return registrationGone(row);
  }

  private stateLost(row: Row, why: string): void {
    reportPossibleLoss(this.parts, row, why);
  }

  private isCurrent(stored: StoredState, state: SavedStateSource): boolean {
    return this.states.get(stored.name) === stored && stored.state === state;
  }
}
