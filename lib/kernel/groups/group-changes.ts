// Adds workers to groups and removes them. A worker's groups are part of its row, so only its host can change
// them.
import {
  NoNodeAvailableError,
  NodeUnavailableError,
  OperationTimeoutError,
  WorkerNotFoundError,
} from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { WarningThrottle } from '../../common/runtime/warning-throttle.js';
import { withTimeout } from '../../common/runtime/with-timeout.js';
import type { GroupOutcome } from '../durability/store/stored-groups.js';
import { fromWireError } from '../messaging/wire-error.js';
import { FrameKind, type ChangeGroupFrame } from '../../protocol/frame.js';
import { stampOf } from '../../protocol/group-stamps.js';
import type { NodeId } from '../../protocol/node-info.js';
import { type Row, RowStatus } from '../registry/row.js';
import { type RequestParts, sendRequest, respondWith, type Reply } from '../registration/requests.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import type { RowAcks } from '../registration/row-acks.js';
import { jitteredDelay } from '../../common/runtime/backoff.js';
import { ActivationContext } from '../workers/activation-context.js';
import type { WorkerContext } from '../workers/api/worker-context.js';
import type { ActivationInternals } from '../workers/activation-internals.interface.js';
import { scopeStorage } from '../workers/handlers/call-scope.js';
import { catchUnhandled } from '../workers/handlers/branch-guard.js';
import { type AuthorParts, checkClaim, isNameReused, isReplaced } from '../registration/change-author.js';
import { ChangeOrder, type GroupChange, type Series } from './change-order.js';

/** The delay before retrying a request to the worker's host, with ±50% jitter. */
const RETRY_MS = 25;
/**
 * How often to recheck whether this node has caught up with the log of the worker's host. The host's pings
 * announce its log position.
 */
const RECHECK_MS = 200;

type GroupChangesParts = RequestParts &
  AuthorParts &
  Pick<
    RegistrationParts,
    | 'clock'
    | 'membership'
    | 'placements'
    | 'rows'
    | 'peerRows'
    | 'completeness'
    | 'lostNodes'
    | 'tombstones'
    | 'waiters'
    | 'idleWaiters'
    | 'host'
    | 'logger'
    | 'isStored'
    | 'registerTimeoutMs'
  >;

/** The row of a worker that is moving here. */
export interface IncomingRow {
  readonly row: Row;
  /** True if the source saves the worker's groups. */
  readonly isCopy: boolean;
}

/** Implemented by `Conflicts`. */
interface GroupConflicts {
  holdsGroups(row: Row, isOwn: boolean): boolean;
  isSteppingDown(row: Row, isCleanup: boolean): boolean;
}

export class GroupChanges {
  /** The number of this node's pending changes, which a drain waits for. */
  size = 0;
  /** Limits each warning to once per type. */
  private readonly warnings = new WarningThrottle();
  /** The errors that have been logged here. Logged again, they would use up the limit for a callback's other errors. */
  private readonly logged = new WeakSet<object>();
  private readonly order = new ChangeOrder();

  constructor(
    private readonly parts: GroupChangesParts,
    private readonly rowAcks: RowAcks,
    /** See `IncomingMoves.changeableBy`. */
    private readonly incoming: (name: string, asker: NodeId, isOwn: boolean) => IncomingRow | undefined,
    /** See `Registrar.awaitRow`. */
    private readonly wake: (name: string, timeoutMs: number) => Promise<void>,
    private readonly conflicts: () => GroupConflicts,
    /** See `WorkerStops.outlived`. */
    private readonly outlived: WeakSet<Row>,
  ) {}

  /**
   * Adds a worker to a group or removes it. Resolves once the change is visible in this node's registry.
   *
   * @param context belongs to the activation that makes the change
   * @param wakesFirst true to wake a sleeping worker, even for its own former activation
   * @throws NodeUnavailableError if that activation has been replaced (see `refuse`)
   * @throws WorkerNotFoundError, OperationTimeoutError
   * @throws NoNodeAvailableError if the worker's host is down and no other node is eligible
   */
  changeMembership(
    group: string,
    name: string,
    joins: boolean,
    registration: string | null = null,
    context?: WorkerContext,
    wakesFirst = false,
  ): Promise<void> {
    const change = { group, name, joins, registration };
    const author = ActivationContext.activationOf(context);
    return this.order.run(change, author, async (series) => {
      if (wakesFirst) await this.wake(name, this.parts.registerTimeoutMs);
      await this.changeOrLog(change, author, series);
    });
  }

  private async changeOrLog(
    change: GroupChange,
    author: ActivationInternals | undefined,
    series: Series,
  ): Promise<void> {
    const { index, tombstones, idleWaiters, durability, logger } = this.parts;
    const { group, name, joins } = change;
    const row = index.get(name);
    const member = author?.name === name ? author : row;
    const wasStarting = author?.hosted.isStored && !(row?.isRunning && durability.claimOf(name));
    this.size++;
    try {
      await this.change(change, author, series);
    } catch (error) {
      // Cleanup code often races with its worker's deletion, which ends the membership too.
      const isDeleted = error instanceof WorkerNotFoundError && member && tombstones.has(member.registration);
      if (!joins && isDeleted) return;
      // An outage stops and moves workers, and an error in their timers and listeners would then end the process too.
      const isInTransit = author?.name === name && (wasStarting || author.isEnded);
      const isRefused = author && error instanceof NodeUnavailableError;
      if (!isRefused && !(row && isInTransit)) throw error;
      logger.error(
        `"${name}" may not have ${joins ? 'joined' : 'left'} the group "${group}": ${messageOf(error)}`,
      );
      if (!isRefused && !scopeStorage.getStore()?.isRunning) return;
      // The running method needs the error if it awaits the change, but its timers have the same scope.
      const { parts, definition } = author.hosted;
      this.logged.add(error as object);
      catchUnhandled(
        parts,
        error,
        (other) =>
          !this.logged.has(other as object) &&
          parts.handlerFailed(definition.type, author.name, 'a callback', other),
      );
      throw error;
    } finally {
      if (--this.size === 0) idleWaiters.recheck();
    }
  }

  private async change(
    { group, name, joins, registration }: GroupChange,
    author: ActivationInternals | undefined,
    series: Series,
  ): Promise<void> {
    const { runtime, registerTimeoutMs, index, waiters, membership, placements, refs, self } = this.parts;
    const deadline = runtime.now() + registerTimeoutMs;
    const isOwn = author?.name === name;
    const isBound = isOwn && !author.hosted.isPinned;
    // Cleanup code that woke its own worker would keep it from ever sleeping.
    const mayWake = !(isOwn && author.isEnded);
    // Saving the author's own groups verifies its claim.
    const checking = author && !isOwn && checkClaim(this.parts, author, deadline);
    const claim = checking && (await checking);
    if (author && (claim === 'lost' || isReplaced(this.parts, author))) return this.refuse(author, group);
    if (claim instanceof Error) throw claim;
    const timedOut = () =>
      new OperationTimeoutError(`${joins ? 'joining' : 'leaving'} "${group}"`, registerTimeoutMs);
    const succeeds = (later: Promise<boolean>): Promise<boolean> =>
      new Promise((resolve, reject) => {
        const timer = runtime.after(deadline - runtime.now(), () => reject(timedOut()));
        void later.then(resolve).then(() => timer.cancel());
      });
    while (runtime.now() < deadline) {
      if (series.reversal && (await succeeds(series.reversal))) return undefined;
      const isCleanup = isOwn && (isInBegin() || (!joins && !isInHandler(author)));
      if (author && (isReplaced(this.parts, author) || this.isSteppingDown(author, isCleanup)))
        return this.refuse(author, group);
      if (isBound && isNameReused(this.parts, author)) return this.refuse(author, group);
      if (!isOwn && this.isAwaitedByDyingWorker(name)) return undefined;
      // A ref stands for a name, unless that belongs to a local object.
      const ofRef = index.rowsOf(name).some(({ isPinned }) => isPinned) ? registration : null;
      const change = { group, name, joins, registration: isBound ? author.registration : ofRef };
      const changing = this.changeHere(change, self, deadline, isOwn ? author : undefined);
      const isDone = changing && (await changing);
      // Without a store, a worker's own change ends with its activation's row.
      if (isDone && (!isOwn || this.parts.isStored(author.hosted.definition.type))) return undefined;
      if (author && isReplaced(this.parts, author)) return this.refuse(author, group);
      if (isDone || (series.reversal && (await succeeds(series.reversal)))) return undefined;
      const row = index.get(name);
      // Only a start's save would show that it has lost its claim, so it isn't marked as replaced yet.
      if (isOwn && row && this.isOvertakenStart(author, row)) return this.refuse(author, group);
      const { isComplete } = this.parts.completeness;
      if (!row && isComplete) {
        if (!mayWake) throw new WorkerNotFoundError(name);
        await this.wake(name, deadline - runtime.now());
        continue;
      }
      if (row?.orphaned && isComplete && placements.ownerOf(name, row.type) === undefined) {
        const why = `No node can host "${name}" right now. Call SwarmCluster.explain() to find out why`;
        throw new NoNodeAvailableError(why);
      }
      if (row?.occupiesName && membership.members.get(row.node)?.linked) {
        const request = { kind: FrameKind.ChangeGroup, ...change } as const;
        const reply = await sendRequest(this.parts, row.node, request, deadline);
        if (reply?.outcome === 'ok' && (await this.untilVisible(group, name, joins, deadline)))
          return undefined;
        if (reply?.error) {
          const error = fromWireError(reply.error, refs);
          // The request is idempotent, so it's safe to retry after a lost link.
          if (!(error instanceof NodeUnavailableError)) throw error;
        }
        await jitteredDelay(this.parts, RETRY_MS);
      } else if (row?.node === self) {
        await waiters.untilChanged(name, Math.min(deadline, runtime.now() + RECHECK_MS));
      } else if (!(await waiters.untilChanged(name, deadline))) {
        break;
      }
    }
    throw timedOut();
  }

  onChangeGroup(from: NodeId, frame: ChangeGroupFrame): void {
    const { id, timeoutMs } = frame;
    const deadline = this.parts.runtime.now() + timeoutMs;
    const work = async (): Promise<Reply> => {
      const isDone = await this.changeHere(frame, from, deadline);
      return { outcome: isDone ? 'ok' : 'elsewhere' };
    };
    respondWith(this.parts, from, id, work());
  }

  /**
   * Applies a group change locally. The result is false if this node doesn't host the worker, or the change has to wait.
   *
   * @param member the local activation that changes its own groups
   */
  private changeHere(
    change: GroupChange,
    asker: NodeId,
    deadline: number,
    member?: ActivationInternals,
  ): Promise<boolean> | false {
    const { group, name, joins, registration } = change;
    const { rows, index, durability, membership } = this.parts;
    const { members, stall, leases } = membership;
    const isOwn = member !== undefined;
    const own = rows.get(name);
    const incoming = own?.occupiesName ? undefined : this.incoming(name, asker, isOwn);
    const row = own?.occupiesName ? own : incoming?.row;
    if (!row || this.conflicts().holdsGroups(row, isOwn)) return false;
    // The worker may have been deleted on another node. The save can expose that, so check again afterward.
    const isOutlived = (): boolean => !isOwn && !row.isPinned && this.outlived.has(row);
    const confirm = (isDone: boolean): boolean => isDone && !isOutlived();
    if (isOutlived()) return false;
    if ((registration ?? row.registration) !== row.registration) {
      if (!row.isPinned) return false;
      // The ref's object has been replaced, so it's in no group.
      if (joins) throw new WorkerNotFoundError(name);
    } else if (incoming?.isCopy) {
      // The stamp of the source's change comes with its row.
      rows.changeGroup(row, group, joins, member ? this.stampFor(row, change, member) : 0);
    } else {
      // Without a lease, a quorum worker may be running elsewhere, with other groups. A move's target has a lease.
      const isTarget = (other: Row): boolean => other.isPrepared && other.node === asker;
      if (!isOwn && !row.isPinned && !leases.isHeld(row.type) && !index.rowsOf(name).some(isTarget))
        return false;
      if (joins) this.warnIfSleepy(row, group);
      const needsClaim = member ? isInHandler(member) : !isFromTarget(change);
      const link = members.linkedSince(asker);
      const mayBeOutdated = (): boolean => stall.isStalled || members.linkedSince(asker) !== link;
      const saving = durability.changeGroup(row, {
        group,
        joins,
        stamp: this.stampFor(row, change, member),
        deadline,
        isOwn,
        needsClaim,
        mayBeOutdated,
      });
      // A local object's groups end with its node, and the next start repeats a start's changes.
      const replicated = (): Promise<boolean> =>
        !row.isPinned && (row.isRunning || !isOwn)
          ? this.whenReplicated(row, asker, deadline, isOwn)
          : this.whenSent();
      return (
        saving === true ? replicated() : this.whenSaved(saving, row, change, deadline, replicated)
      ).then(confirm);
    }
    return this.whenSent();
  }

  /** Returns a change's stamp, or 0 if no other row needs the change. See `MissedGroups`. */
  private stampFor(row: Row, change: GroupChange, member?: ActivationInternals): number {
    const { clock, index, durability, lostNodes, completeness, membership } = this.parts;
    const { name, group, joins } = change;
    if (row.isPinned || durability.loadsGroups(row)) return 0;
    // An activation that is moving or has stopped cleans up only after itself. A rival that stays must remain a member.
    if (member && !joins && (member.isEnded || isInBegin())) return 0;
    if (row.groups.includes(group) === joins) {
      // Only another activation can have made the opposite change, and a start merely repeats the previous start's.
      const mayHaveRival = index.hasSeveralRows(name) || lostNodes.isAnySilent || !completeness.isComplete;
      if (!mayHaveRival || (member ? !row.isRunning : isFromTarget(change))) return 0;
    }
    // A successor repeats a first start, so its joins need no memory, unless a successor may already be running.
    const isFirstStart = member && row.status === RowStatus.starting && row.lacksPredecessor;
    if (isFirstStart && !membership.stall.isStalled) return 0;
    // Without a lease, the change must not outrank a successor's.
    return Math.max(
      membership.leases.isHeld(row.type) ? clock.next() : 0,
      stampOf(row.groupStamps, group) + 1,
    );
  }

  private isOvertakenStart({ name, fence }: ActivationInternals, visible: Row): boolean {
    const own = this.parts.rows.get(name);
    return own?.status === RowStatus.starting && own.fence === fence && visible.fence > fence;
  }

  private isSteppingDown(author: ActivationInternals, isCleanup: boolean): boolean {
    const row = this.parts.rows.get(author.name);
    return row !== undefined && this.conflicts().isSteppingDown(row, isCleanup);
  }

  /** True if a deleted worker is waiting for the change, which therefore can't wait for that worker's row to go. */
  private isAwaitedByDyingWorker(name: string): boolean {
    if (!scopeStorage.getStore()?.chain.includes(name)) return false;
    const { index, tombstones } = this.parts;
    const rows = index.rowsOf(name);
    return rows.length > 0 && rows.every((row) => this.outlived.has(row) || tombstones.has(row.registration));
  }

  /** Only a worker's running method gets the error, because it would end the process in a timer or a socket's listener. */
  private refuse(author: ActivationInternals, group: string): void {
    const { name, hosted, mailbox, readers } = author;
    const why = `this activation of "${name}" has been replaced`;
    const error = new NodeUnavailableError(this.parts.self, `${why}, so it can't change groups`);
    // A `begin` hook must succeed, or its data would be lost.
    if (!isInBegin() || !this.isSteppingDown(author, true)) {
      if (!hosted.isPinned && scopeStorage.getStore()?.isRunning) throw error;
      // Their replies could acknowledge the change.
      for (const call of mailbox.runningCalls.concat(readers?.reads.mailbox.runningCalls ?? []))
        call.reply(error);
    }
    if (this.warnings.allowsOnce(`replaced ${hosted.definition.type}`))
      this.parts.logger.warn(`Ignored a change of the group "${group}", because ${why}`);
  }

  private warnIfSleepy({ name, type, isPinned }: Row, group: string): void {
    const { host, isStored, logger } = this.parts;
    if (isPinned || !isStored(type) || host.definition(type)?.idleMs === undefined) return;
    if (!this.warnings.allowsOnce(type)) return;
    logger.warn(
      `${type} "${name}" joined the group "${group}", but publish() and multiCall() skip it while it's asleep. If it must get every message, remove idleMs from ${type}, or send to it by name`,
    );
  }

  /**
   * Waits until a group change appears in this node's registry, because the host's reply can arrive before
   * its log entry. Resolves to false if the deadline passes. Also resolves to false if the name has been
   * re-registered, because the new worker may not have the change.
   */
  private async untilVisible(
    group: string,
    name: string,
    joins: boolean,
    deadline: number,
  ): Promise<boolean> {
    const { index, waiters, runtime } = this.parts;
    const registration = index.get(name)?.registration;
    const repliedAt = runtime.now();
    for (let row = index.get(name); row && row.groups.includes(group) !== joins; row = index.get(name)) {
      if (row.registration !== registration || runtime.now() >= deadline) return false;
      // Another node may have undone the change before this node saw it, so being caught up is enough.
      if (this.parts.peerRows.wasReadSince(row.node, repliedAt)) return true;
      await waiters.untilChanged(name, Math.min(deadline, runtime.now() + RECHECK_MS));
    }
    return true;
  }

  /**
   * Resolves to true once a stored worker's change is saved, and has been sent to all peers.
   *
   * @throws OperationTimeoutError
   */
  private async whenSaved(
    saving: Promise<GroupOutcome>,
    row: Row,
    change: GroupChange,
    deadline: number,
    replicated: () => Promise<boolean>,
  ): Promise<boolean> {
    const { rows, runtime, durability, logger, registerTimeoutMs } = this.parts;
    const { name, group, joins } = change;
    const timeoutMs = Math.max(0, deadline - runtime.now());
    const what = `saving the groups of "${name}"`;
    const outcome = await withTimeout(runtime, timeoutMs, 'no reply', () => saving).catch(
      async (error: unknown) => {
        logger.debug(`Failed ${what}: ${messageOf(error)}`);
        if (runtime.now() + RECHECK_MS >= deadline)
          throw new OperationTimeoutError(what, registerTimeoutMs, durability.lastStoreErrorOf(name));
        await jitteredDelay(this.parts, RECHECK_MS / 2);
        return false;
      },
    );
    if (outcome === 'unsaved') return replicated();
    if (typeof outcome === 'boolean') return outcome && this.whenSent();
    // The target of a move without a state has the claim, and its start may be waiting for this change.
    if (!outcome.isPrepared) return false;
    const request = { kind: FrameKind.ChangeGroup, name, group, joins, registration: null } as const;
    if ((await sendRequest(this.parts, outcome.node, request, deadline))?.outcome !== 'ok' || !rows.has(row))
      return false;
    rows.changeGroup(row, group, joins);
    return this.whenSent();
  }

  /**
   * Resolves to true once peers have a change that no store has, or to false if a successor may need it instead.
   *
   * @throws OperationTimeoutError
   */
  private async whenReplicated(row: Row, asker: NodeId, deadline: number, isOwn: boolean): Promise<boolean> {
    const { self, index, membership, completeness } = this.parts;
    const { stall } = membership;
    const stalls = stall.count;
    await this.rowAcks.acknowledged(row, deadline, asker === self ? undefined : asker);
    // Peers also acknowledge the log of a node whose workers they have restarted.
    if (stall.isStalled || stall.count !== stalls) return false;
    // A conflict may be waiting for the worker's own change.
    if (isOwn) return true;
    const isInformed = !row.isSuspended || completeness.isComplete;
    return isInformed && (index.get(row.name) ?? row).node === self;
  }

  private whenSent(): Promise<boolean> {
    return new Promise((resolve) => this.parts.logPublisher.log.whenFlushed(() => resolve(true)));
  }
}

function isInBegin(): boolean {
  const scope = scopeStorage.getStore();
  return scope?.hook === 'begin' && scope.isRunning;
}

/** True if one of the worker's handlers is making the change. A read-only one runs outside the mailbox. */
function isInHandler({ mailbox }: ActivationInternals): boolean {
  const scope = scopeStorage.getStore();
  return scope?.isRunning === true && (mailbox.isBusy || scope.actor.isReadOnly === true);
}

/** True if the worker itself asks from another node, where it's starting. Only then does a request name its registration. */
function isFromTarget({ registration }: GroupChange): boolean {
  return registration !== null;
}
