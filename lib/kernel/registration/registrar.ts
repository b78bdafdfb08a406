// Registers, locates, and unregisters names from any node (guarantees P4 and P7). A name's owner starts its
// worker, so other nodes send their requests to the owner.
import {
  NodeUnavailableError,
  NoNodeAvailableError,
  OperationTimeoutError,
  ShuttingDownError,
  UnknownWorkerTypeError,
  WorkerTypeMismatchError,
  WorkerNotFoundError,
} from '../../common/errors/index.js';
import type { NewWorker } from '../messaging/outgoing-call.js';
import { fromWireError } from '../messaging/wire-error.js';
import type { Timer } from '../../common/runtime/runtime.interface.js';
import { appendItem, type LinkedItem, removeItem, LinkedList } from '../../common/collections/linked-list.js';
import { hashString, finalizeHash } from '../../common/collections/string-hash.js';
import { Row, RowStatus } from '../tracker/row.js';
import {
  FrameKind,
  type LocateFrame,
  type RegisterFrame,
  type RegistrationResponseFrame,
  type UnregisterFrame,
} from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import { rowContentOf } from '../../protocol/row-content.js';
import { remindersOfColumn, type StoredWorker } from '../../stores/index.js';
import type { WorkerDefinition } from '../workers/api/worker-definition.interface.js';
import type { RowAcks } from './row-acks.js';
import type { EndResult, WorkerStops } from './worker-stops.js';
import {
  alreadyRegistered,
  type Reply,
  respondWith,
  sendErrorResponse,
  sendRequest,
  sendResponse,
} from './requests.js';
import { cancellationWarning, summariesOf, type TaskSummary } from '../workers/tasks/task-summary.js';
import type { RegistrationParts } from './registration-parts.js';
import { Replacement, type ReplacementParts } from './replacement.js';
import type { TombstoneQuery } from './tombstone-query.js';
import { jitteredDelay, backoffMs } from '../../common/runtime/backoff.js';
import { withProperties } from '../../common/collections/with-properties.js';
import type { NameClaim, StartSpec, WorkerStarts } from './worker-starts.js';

/** How long `hasStopped` waits for a tombstone that may still be in transit. */
const PROPAGATION_MS = 1_000;
/** How many redirects in a row a registration follows. After that, it waits for the nodes to agree on the owner. */
const MAX_HOPS = 3;
/** The delay before a request is retried, with ±50% jitter. */
const RETRY_MS = 25;
/**
 * The retry delay if the owner replied with a registration that has already ended. The delay is short because
 * the tombstone is about to reach the owner.
 */
const STALE_REPLY_RETRY_MS = 5;
/**
 * The maximum retry delay while nodes disagree about the owner. They can disagree for seconds about which
 * nodes are down, or which have a quorum seat.
 */
const RETRY_MAX_MS = 500;
/** The retry delay if the coordinator replied with a row that this node hasn't received yet. */
const UNREAD_ROW_RETRY_MS = 100;
/**
 * The initial delay before rechecking for a row that other nodes have but this node hasn't received. It
 * doubles each time. The row may never arrive if its worker has just fallen asleep.
 */
const MISSING_ROW_RETRY_MS = 5;
/** The maximum number of per-node reasons in an error message, to keep it readable. */
const MAX_REFUSALS = 3;

type StartRequest = Pick<StartSpec, 'name' | 'type' | 'args' | 'registration'> & {
  readonly isAsleep: boolean;
};

/** A start request in progress on this node. */
class PendingStart implements LinkedItem {
  previous: LinkedItem | undefined;
  next: LinkedItem | undefined;
  /** True if the link to the requester was lost, so nobody is waiting for the result. */
  isAbandoned = false;

  /** @param requester the requesting peer, or `undefined` for a local request */
  constructor(readonly requester: NodeId | undefined) {}
}

type RegistrarParts = ReplacementParts &
  Pick<
    RegistrationParts,
    | 'self'
    | 'clock'
    | 'completeness'
    | 'tombstones'
    | 'waiters'
    | 'host'
    | 'durability'
    | 'storedNames'
    | 'storedWorkers'
    | 'typeLogger'
    | 'roster'
    | 'isStored'
    | 'codec'
    | 'registerTimeoutMs'
    | 'maxArgsBytes'
    | 'trace'
    | 'whyNotRunning'
  >;

export interface UnregisterOptions {
  /** If given, any other registration of the name is left alone. */
  readonly registration?: string | undefined;
  readonly type?: string | undefined;
  /** See `UnregisterFrame.isAwaited`. */
  readonly isAwaited?: boolean | undefined;
}

export class Registrar {
  /**
   * The prefix of every registration ID created by this process. A restarted process gets a different prefix.
   */
  private readonly token: string;
  private registrations = 0;
  private readonly pendingStarts = new LinkedList<PendingStart>();

  constructor(
    private readonly parts: RegistrarParts,
    private readonly starts: WorkerStarts,
    private readonly stops: WorkerStops,
    private readonly rowAcks: RowAcks,
    private readonly tombstoneQuery: TombstoneQuery,
  ) {
    this.token = tokenOf(parts.self, parts.clock.next());
  }

  async register(name: string, type: string, args: unknown, timeoutMs: number): Promise<Row> {
    const deadline = this.parts.runtime.now() + timeoutMs;
    const registration = this.newRegistration();
    const row = await this.startOrGet(name, { type, args }, registration, deadline, timeoutMs);
    return this.assertOwnRegistration(row, registration);
  }

  private async startOrGet(
    name: string,
    { type, args }: NewWorker,
    registration: string,
    deadline: number,
    timeoutMs: number,
  ): Promise<Row> {
    const { codec, maxArgsBytes } = this.parts;
    const encoded =
      args === undefined
        ? null
        : codec.encode(args, { root: 'args', instances: 'refuse', maxBytes: maxArgsBytes });
    const request = { name, type, args: encoded, registration, isAsleep: false };
    return this.startOnOwner(request, deadline, timeoutMs);
  }

  /**
   * Asks a name's owner to start its worker. Resolves to the new row, or to the existing row if the name is
   * taken.
   */
  private async startOnOwner(content: StartRequest, deadline: number, timeoutMs: number): Promise<Row> {
    const { runtime, index, placements, self, tombstones, waiters } = this.parts;
    const { name, type, registration } = content;
    const request = { kind: FrameKind.Register, ...content } as const;
    /** How many attempts ended without a node that considers itself the owner. */
    let disputes = 0;
    const timeoutError = (): Error =>
      new OperationTimeoutError(
        `registering "${name}"`,
        timeoutMs,
        disputes > 0 ? 'the nodes disagreed about which of them owns it' : '',
      );
    /** True if a link was lost before the owner replied, so the worker may already have been started. */
    let wasReplyLost = false;
    for (let hops = 0, redirectedTo: NodeId | undefined; ;) {
      // The worker started and was unregistered before this node found out, for example because this process
      // was paused.
      if (tombstones.has(registration)) throw endedSinceError(self, name);
      const known = index.get(name);
      // After a lost reply, this request may have succeeded, and the worker may have ended and been replaced
      // since. Reporting the name as taken would then be wrong.
      const isStale = known !== undefined && tombstones.has(known.registration);
      if (known?.isRunningOrPrepared && !isStale && (!wasReplyLost || known.registration === registration))
        return known;
      const owner = redirectedTo ?? placements.ownerOf(name, type);
      hops = redirectedTo === undefined ? 0 : hops + 1;
      redirectedTo = undefined;
      if (owner === undefined) {
        if (await this.untilViewChangedWhileJoining(name, deadline)) continue;
        throw this.noOwnerError(name, type);
      }
      // A leaving node doesn't start workers. It can still be the owner if its replacement is waiting for a
      // quorum seat, or if a peer that doesn't know it's leaving redirected the request to it.
      if (this.isLeaving(owner)) {
        await waiters.untilChanged(name, Math.min(deadline, runtime.now() + RETRY_MAX_MS));
        if (runtime.now() < deadline) continue;
        throw timeoutError();
      }
      this.parts.trace(() => `Asking ${owner} to start "${name}", which it owns`);
      const started =
        owner === self
          ? resultOf(await this.startHereAsync(request, deadline))
          : this.startResultOf(await sendRequest(this.parts, owner, request, deadline));
      if (started instanceof Row) {
        // The start succeeded, even though another caller has already made the worker stop itself.
        if (started.registration === registration && tombstones.hasStopped(registration)) return started;
        const mayHaveEnded = wasReplyLost && started.registration !== registration;
        // The owner may not know yet that either the returned registration or this one has ended.
        const isOutdated =
          tombstones.has(started.registration) ||
          (mayHaveEnded && !(await this.tombstoneQuery.hasNotEnded(content, deadline)));
        if (!isOutdated) return started;
        if (runtime.now() >= deadline) throw timeoutError();
        await jitteredDelay(this.parts, STALE_REPLY_RETRY_MS);
        continue;
      }
      wasReplyLost ||= started === 'unreachable';
      if (started !== 'unreachable') {
        // Follow the redirect: the other node applied the type's strategy, which this node may not know.
        if (started.owner !== null && started.owner !== owner && hops < MAX_HOPS) {
          redirectedTo = started.owner;
          continue;
        }
        disputes++;
      }
      const pauseMs = backoffMs(RETRY_MS, Math.max(0, disputes - 1), RETRY_MAX_MS);
      const leftMs = deadline - runtime.now();
      // Don't send a last request that has no time for its reply, because its error wouldn't name the cause.
      if (leftMs > RETRY_MS) await jitteredDelay(this.parts, Math.min(pauseMs, leftMs / 2));
      else if (!(await waiters.untilChanged(name, deadline)) || runtime.now() >= deadline)
        throw timeoutError();
    }
  }

  /**
   * Registers a local object as a worker that is pinned to this node.
   *
   * @param replace if true, ends any existing registration of the name
   */
  async registerLocal(
    name: string,
    definition: WorkerDefinition,
    instance: object,
    replace = false,
  ): Promise<Row> {
    const { registerTimeoutMs, runtime, storedNames, index } = this.parts;
    const registration = this.newRegistration();
    const deadline = runtime.now() + registerTimeoutMs;
    const pinned = { definition, instance };
    const kept = { registration, groups: [], crashes: undefined };
    const claim = { name, type: definition.type, args: null, ...kept, pinned };
    if (storedNames && !replace && !index.get(name)) {
      const asleep = await storedNames.ifAvailable(name, () => storedNames.find(name));
      if (asleep) throw alreadyRegistered(this.parts, asleep);
    }
    const row = replace
      ? await this.replacementFor(claim, deadline).run()
      : await this.starts.startOrFindHolder(
          withProperties(claim, { isRestart: false, isWanted: () => true }),
          deadline,
        );
    if (row === 'elsewhere') throw new NoNodeAvailableError(`Failed to claim the name "${name}"`);
    if (storedNames && replace) await storedNames.ifAvailable(name, () => this.endAsleep(name));
    if (row.registration === registration) await this.rowAcks.acknowledged(row, deadline);
    return this.assertOwnRegistration(row, registration);
  }

  /**
   * Unregisters a name. Resolves to false if the name isn't registered, or if another request unregistered it
   * first.
   *
   * @throws WorkerTypeMismatchError if the worker isn't of the given type
   * @throws NodeUnavailableError if the registration has ended but the reply was lost, so it's unknown
   * whether this request ended it
   */
  async unregister(
    name: string,
    { registration, type, isAwaited = false }: UnregisterOptions = {},
  ): Promise<boolean> {
    const { runtime, registerTimeoutMs, tombstones, rows, self, membership, placements } = this.parts;
    const deadline = runtime.now() + registerTimeoutMs;
    const timeoutError = (): Error => new OperationTimeoutError(`unregistering "${name}"`, registerTimeoutMs);
    /** The row from an earlier attempt whose reply was lost. */
    let unanswered: Row | undefined;
    for (;;) {
      const hasEnded = registration !== undefined && tombstones.has(registration);
      const row =
        this.rowOf(name, registration) ??
        (hasEnded ? undefined : await this.queryCoordinator(name, deadline));
      if (row === 'unreachable' || (!row && runtime.now() >= deadline)) throw timeoutError();
      // The name is now free or re-registered, so the old registration has ended, possibly because of that
      // attempt.
      if (unanswered && row?.registration !== unanswered.registration) throw unknownEndError(unanswered);
      if (!row) {
        const hasEndedIt = await this.endAsleep(name, registration, type);
        if (hasEndedIt === 'claimed') continue;
        if (!hasEndedIt && !hasEnded) this.assertNotInMinority(name);
        return hasEndedIt;
      }
      if (registration !== undefined && row.registration !== registration) return false;
      assertType(row, type);
      // If the host hasn't ended the registration, its row may have been outdated, so look the name up again.
      if (rows.has(row) && this.canEndHere(row)) {
        if (isAwaited && this.endAfterHandler(row)) return true;
        if (await this.endHereAsync(row, deadline)) return true;
      } else if (row.orphaned && placements.ownerOf(name, row.type) === undefined) {
        await this.endOrphan(row, deadline);
        return true;
      } else if (row.node !== self && row.canBeUnregistered && membership.members.get(row.node)?.linked) {
        const request = {
          kind: FrameKind.Unregister,
          name,
          registration: row.registration,
          isAwaited,
        } as const;
        let isSent = false;
        const reply = await sendRequest(this.parts, row.node, request, deadline, () => (isSent = true));
        if (reply?.outcome === 'ok' && reply.row === null && unanswered) throw unknownEndError(unanswered);
        if (reply?.outcome === 'ok' && reply.row !== null) return true;
        if (reply?.error) throw fromWireError(reply.error, this.parts.refs);
        if (!reply && isSent) unanswered = row;
        await jitteredDelay(this.parts, RETRY_MS);
      } else {
        await this.untilRowChanged(row, deadline);
      }
      if (runtime.now() >= deadline) throw timeoutError();
    }
  }

  /**
   * Unregisters a sleeping worker and resolves to true. If there is no such worker, resolves to false. If a
   * node woke the worker in the meantime, resolves to `claimed`.
   */
  private async endAsleep(name: string, registration?: string, type?: string): Promise<boolean | 'claimed'> {
    const { storedNames } = this.parts;
    storedNames?.nameSeen(name);
    const asleep = await storedNames?.find(name);
    if (!storedNames || !asleep || (registration ?? asleep.registration) !== asleep.registration)
      return false;
    assertType(asleep, type);
    this.assertNotStandingBy(asleep);
    const tasks = await this.tasksOf(asleep);
    if (!(await storedNames.removeAsleep(asleep))) return 'claimed';
    if (tasks.length > 0)
      this.parts.typeLogger.warn(asleep.type, cancellationWarning(asleep.type, name, tasks));
    // Broadcast a tombstone, because another node may be about to wake the worker.
    this.stops.endEverywhere(asleep);
    return true;
  }

  /** Reads a sleeping worker's tasks for a warning, which isn't worth failing its deletion for. */
  private async tasksOf({ name, type }: StoredWorker): Promise<TaskSummary[]> {
    const { host, storedWorkers } = this.parts;
    const definition = host.definition(type);
    if (definition && !definition.tasks) return [];
    const [record] = (await storedWorkers?.records([name]).catch(() => undefined)) ?? [];
    return summariesOf(remindersOfColumn(record?.reminders));
  }

  /**
   * Looks up a name that has no row on this node, and wakes its worker if it's asleep.
   *
   * @throws WorkerNotFoundError if the name isn't registered
   */
  private async findOrWake(name: string, deadline: number): Promise<undefined> {
    const { storedNames, runtime } = this.parts;
    // Query the store in parallel, because most names without a row belong to sleeping workers.
    const finding = storedNames?.find(name);
    finding?.catch(() => undefined);
    if (await this.find(name, deadline - runtime.now())) return;
    const asleep = await finding;
    // It may have been unregistered while the coordinator was replying.
    if (!asleep || this.parts.tombstones.has(asleep.registration)) throw new WorkerNotFoundError(name);
    const { type, args, registration } = asleep;
    const request = { name, type, args, registration, isAsleep: true };
    try {
      await this.startOnOwner(request, deadline, deadline - runtime.now());
    } catch (error) {
      // If the registration has just ended, ignore the error so that the caller looks up the name again.
      if ((await storedNames?.find(name))?.registration === registration) throw error;
    }
  }

  /**
   * Resolves to true if a registration ended because its worker stopped itself. Waits briefly for the
   * tombstone, which records the reason.
   */
  async hasStopped(name: string, registration: string): Promise<boolean> {
    const { tombstones, waiters, runtime } = this.parts;
    const deadline = runtime.now() + PROPAGATION_MS;
    while (!tombstones.has(registration)) if (!(await waiters.untilChanged(name, deadline))) break;
    return tombstones.hasStopped(registration);
  }

  /**
   * Returns the row of the given registration, or the name's highest-ranking row if `registration` is
   * `undefined`. After a network partition, a name can have several rows.
   */
  private rowOf(name: string, registration: string | undefined): Row | undefined {
    const { index } = this.parts;
    if (registration === undefined) return index.get(name);
    return index.rowsOf(name).find((row) => row.registration === registration);
  }

  /**
   * Finds a name's row, even if the worker is suspended or starting. If the local registry doesn't show the
   * worker as running, queries the name's coordinator.
   */
  private async find(name: string, timeoutMs: number): Promise<Row | undefined> {
    const { index, runtime } = this.parts;
    const known = index.get(name);
    if (known?.isRunningOrPrepared) return known;
    const row = await this.queryCoordinator(name, runtime.now() + timeoutMs);
    if (row === 'unreachable') throw new OperationTimeoutError(`locating "${name}"`, timeoutMs);
    return row;
  }

  /**
   * Returns a name's registration, whether or not its worker is running. If the worker is about to run, waits
   * for it until the deadline, because a first start can still fail and leave the name free.
   *
   * @param mayWait false if the caller is a worker. The start could be waiting for that worker, which would
   * deadlock.
   */
  async locate(name: string, timeoutMs: number, mayWait: boolean): Promise<Row | StoredWorker | undefined> {
    const { runtime, storedNames } = this.parts;
    const deadline = runtime.now() + timeoutMs;
    let row = await this.find(name, timeoutMs);
    const waitUntil = mayWait ? deadline : -Infinity;
    while (row && this.isAboutToRun(row) && runtime.now() < waitUntil) {
      await this.untilRowChanged(row, deadline);
      row = await this.find(name, deadline - runtime.now()).catch((error: unknown) => {
        if (error instanceof OperationTimeoutError) return row;
        throw error;
      });
    }
    return row ?? storedNames?.find(name);
  }

  /** True if the worker is starting, or if its node is down and another one can host it. */
  private isAboutToRun({ name, type, node, status }: Row): boolean {
    const { membership, placements } = this.parts;
    if (status !== RowStatus.suspended) return status === RowStatus.starting;
    return !membership.members.get(node) && placements.ownerOf(name, type) !== undefined;
  }

  /**
   * Waits until this node has a row for the name, waking the worker if it's asleep. The wait is needed
   * because the coordinator learns of a new registration before other nodes do.
   *
   * @param missing the worker to register if the name is free
   * @throws WorkerNotFoundError if the name isn't registered
   */
  async awaitRow(name: string, timeoutMs: number, missing?: NewWorker): Promise<void> {
    const { index, waiters, runtime } = this.parts;
    const deadline = runtime.now() + timeoutMs;
    for (let retryMs = MISSING_ROW_RETRY_MS; !index.get(name); retryMs *= 2) {
      const found = missing
        ? await this.startOrGet(name, missing, this.newRegistration(), deadline, timeoutMs)
        : await this.findOrWake(name, deadline);
      if (index.get(name)) return;
      if (found && this.parts.tombstones.has(found.registration)) throw new WorkerNotFoundError(name);
      await waiters.untilChanged(name, Math.min(deadline, runtime.now() + retryMs));
      if (runtime.now() >= deadline && !index.get(name))
        throw new OperationTimeoutError(`waiting for "${name}" to appear in the registry`, timeoutMs);
    }
  }

  /**
   * Abandons the start requests from a disconnected node, which may have retried them with another owner.
   * Starts that have already begun continue.
   */
  nodeUnlinked(node: NodeId): void {
    for (const pending of this.pendingStarts.items())
      if (pending.requester === node) pending.isAbandoned = true;
  }

  onRegister(from: NodeId, { id, name, type, args, registration, isAsleep, timeoutMs }: RegisterFrame): void {
    const deadline = this.parts.runtime.now() + timeoutMs;
    const failed = (error: unknown): void => sendErrorResponse(this.parts, from, id, error);
    if (this.parts.placements.ownerOf(name, type) === undefined) return failed(this.noOwnerError(name, type));
    const started = (row: Row | 'elsewhere'): void => {
      if (row === 'elsewhere') {
        const owner = this.parts.placements.ownerOf(name, type);
        return sendResponse(this.parts, from, id, { outcome: 'elsewhere', owner });
      }
      if (row.registration === registration)
        return sendResponse(this.parts, from, id, { outcome: 'ok', row });
      return sendResponse(this.parts, from, id, { outcome: 'taken', row });
    };
    const request = { name, type, args, registration, isAsleep };
    return this.startHere(request, deadline, from, started, failed);
  }

  onUnregister(from: NodeId, { id, name, registration, timeoutMs, isAwaited }: UnregisterFrame): void {
    const deadline = this.parts.runtime.now() + timeoutMs;
    const failed = (error: unknown): void => sendErrorResponse(this.parts, from, id, error);
    const row = this.parts.rows.get(name);
    try {
      if (row?.registration !== registration || !this.canEndHere(row))
        return sendResponse(this.parts, from, id, { outcome: 'elsewhere' });
    } catch (error) {
      return failed(error);
    }
    const ended = (hasEndedIt: boolean): void =>
      sendResponse(this.parts, from, id, { outcome: 'ok', row: hasEndedIt ? row : undefined });
    if (isAwaited && this.endAfterHandler(row)) return ended(true);
    return this.endHere(row, deadline, from, ended, failed);
  }

  onLocate(from: NodeId, { id, name, timeoutMs }: LocateFrame): void {
    const { runtime, placements, self, waiters, whyNotRunning } = this.parts;
    const deadline = runtime.now() + timeoutMs;
    const work = async (): Promise<Reply> => {
      do {
        const row = this.knownRow(name);
        if (row instanceof Row) return { outcome: 'ok', row, why: whyNotRunning(row) };
        // Only the coordinator can report a name as absent, because it may have just granted it.
        if (placements.coordinatorOf(name) !== self) break;
        if (!row) return { outcome: 'ok' };
      } while (await waiters.untilChanged(name, deadline));
      return { outcome: 'elsewhere' };
    };
    respondWith(this.parts, from, id, work());
  }

  private startHereAsync(request: StartRequest, deadline: number): Promise<Row | 'elsewhere'> {
    // Copy the arguments, because the row retains them. The encoded bytes are a view into a large shared
    // buffer, which couldn't be freed otherwise.
    const args = request.args && new Uint8Array(request.args);
    return new Promise((resolve, reject) => {
      // If this node is shutting down, retry on another node.
      const failed = (error: unknown): void =>
        error instanceof ShuttingDownError ? resolve('elsewhere') : reject(error as Error);
      this.startHere({ ...request, args }, deadline, undefined, resolve, failed);
    });
  }

  private isLeaving(node: NodeId): boolean {
    const { members } = this.parts.membership;
    return (node === this.parts.self ? members.self : members.get(node))?.status === 'leaving';
  }

  /**
   * Starts a worker on this node, and calls `done` once enough peers have acknowledged its row. On error,
   * calls `failed` instead. The requesting node doesn't need to acknowledge, because it receives the row
   * before the reply. If there is nothing to wait for, `done` is called synchronously, so that the reply goes
   * out in the same tick.
   */
  private startHere(
    request: StartRequest,
    deadline: number,
    requester: NodeId | undefined,
    done: (row: Row | 'elsewhere') => void,
    failed: (error: unknown) => void,
  ): void {
    const { tombstones, self, placements } = this.parts;
    const { name, type, registration } = request;
    // After a pause or a lost link, a node can repeat a request whose worker has already started and ended.
    // Don't resurrect it.
    if (tombstones.has(registration)) return failed(endedSinceError(self, name));
    const pending = new PendingStart(requester);
    const isWanted = (): boolean =>
      !pending.isAbandoned && !tombstones.has(registration) && placements.ownerOf(name, type) === self;
    const gaveUp = (error: unknown): void => {
      removeItem(pending);
      failed(error);
    };
    const found = (row: Row | 'elsewhere'): void => {
      removeItem(pending);
      done(row);
    };
    // If this node was fenced in the meantime, the acknowledging peers may have granted the name to another
    // node.
    const fencedReason = (): string => `the node was fenced while registering "${name}"`;
    const whenAcknowledged = this.watchAcknowledgements(
      placements.quorumOf(type),
      deadline,
      requester,
      fencedReason,
      gaveUp,
    );
    const started = (row: Row | 'elsewhere'): void => {
      if (row === 'elsewhere' || row.registration !== registration) found(row);
      else whenAcknowledged(row, () => this.whenStateSaved(row, deadline, () => found(row), gaveUp));
    };
    appendItem(this.pendingStarts, pending);
    const row = this.starts.startOrFindHolder(
      withProperties(request, { groups: [], crashes: undefined, isRestart: false, isWanted }),
      deadline,
    );
    if (row instanceof Promise) row.then(started, gaveUp);
    else started(row);
  }

  /**
   * Calls `done` once the state changes made by `onWorkerStart` are saved. If the deadline passes first,
   * calls `failed` instead.
   */
  private whenStateSaved(
    { name }: Row,
    deadline: number,
    done: () => void,
    failed: (error: unknown) => void,
  ): void {
    const { host, runtime } = this.parts;
    const state = host.stateOf(name);
    if (!state) return done();
    let timer: Timer | undefined;
    let isOver = false;
    const finish = (storeFailure?: string): void => {
      timer?.cancel();
      if (isOver) return;
      isOver = true;
      if (storeFailure === undefined) done();
      else
        failed(
          new NodeUnavailableError(
            this.parts.self,
            `"${name}" stopped before its initial state was saved: ${storeFailure}`,
          ),
        );
    };
    state.whenSaved(finish, () => finish(this.parts.durability.storeFailureOf(name)));
    if (isOver) return undefined;
    const timeoutMs = Math.max(0, deadline - runtime.now());
    timer = runtime.after(timeoutMs, () => {
      isOver = true;
      failed(
        new OperationTimeoutError(
          `saving the state of "${name}"`,
          timeoutMs,
          this.parts.durability.storeFailureOf(name),
        ),
      );
    });
    return undefined;
  }

  private startResultOf(
    reply: RegistrationResponseFrame | undefined,
  ): Row | { readonly owner: NodeId | null } | 'unreachable' {
    if (!reply) return 'unreachable';
    if (reply.row && reply.node !== null) return new Row(reply.row, reply.node);
    if (reply.error) throw fromWireError(reply.error, this.parts.refs);
    return { owner: reply.node };
  }

  /**
   * Returns true if this node can unregister a local worker now. Without a lease, the worker may be running
   * elsewhere, so stopping it here wouldn't end the registration.
   *
   * @throws NoNodeAvailableError if the type is below its quorum
   */
  private canEndHere(row: Row): boolean {
    if (!row.canBeUnregistered) return false;
    if (row.isPinned) return true;
    this.assertQuorum(row);
    this.assertNotStandingBy(row);
    // A suspended worker may be running on a node whose rows haven't arrived yet.
    if (row.isSuspended && !this.parts.completeness.isComplete) return false;
    return this.parts.membership.leases.isHeld(row.type);
  }

  /** Ends the registration of an orphan that has no eligible host. */
  private async endOrphan(row: Row, deadline: number): Promise<void> {
    this.assertQuorum(row);
    this.assertNoUnreachableHost(row);
    await this.withinDeadline(row, deadline, this.stops.endOrphan(row));
  }

  private replacementFor(claim: NameClaim, deadline: number): Replacement {
    const rules = {
      canEnd: (row: Row) => this.canEndHere(row),
      endOrphan: (row: Row, until: number) => this.endOrphan(row, until),
    };
    return new Replacement(this.parts, this.starts, this.stops, this.rowAcks, rules, claim, deadline);
  }

  /**
   * Ends a worker as if its running handler had asked for that. The ending waits for the handler, so a request that the
   * handler is waiting for can't wait for the ending. Returns false if there is no such handler.
   */
  private endAfterHandler(row: Row): boolean {
    const { host, rows } = this.parts;
    if (!row.isRunning || rows.isStopping(row) || !host.runsHandler(row.name)) return false;
    void this.stops.endRegistration(row, 'unregistered', 'worker');
    return true;
  }

  private endHereAsync(row: Row, deadline: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.endHere(row, deadline, undefined, resolve, reject);
    });
  }

  /**
   * Unregisters a local worker, and calls `done` once enough peers have acknowledged the removal. `done`
   * receives false if another request unregistered the worker first. On error, calls `failed` instead.
   */
  private endHere(
    row: Row,
    deadline: number,
    requester: NodeId | undefined,
    done: (hasEndedIt: boolean) => void,
    failed: (error: unknown) => void,
  ): void {
    // If this node was fenced in the meantime, the acknowledging peers may have restarted the worker.
    const fencedReason = (): string =>
      `the node was fenced while unregistering "${row.name}", which may have restarted elsewhere`;
    const quorum = this.parts.placements.quorumOfRow(row);
    const whenAcknowledged = this.watchAcknowledgements(quorum, deadline, requester, fencedReason, failed);
    const ended = (result: EndResult): void =>
      result === 'unknown' ? failed(unknownEndError(row)) : whenAcknowledged(row, () => done(result));
    const result = this.stops.endRegistration(row, 'unregistered');
    if (result instanceof Promise) this.withinDeadline(row, deadline, result).then(ended, failed);
    else ended(result);
  }

  /** Enforces the deadline of an `unregister`, because the worker's last handler or the store can hang. */
  private withinDeadline<T>({ name }: Row, deadline: number, ending: Promise<T>): Promise<T> {
    const { runtime, durability } = this.parts;
    const timeoutMs = Math.max(0, deadline - runtime.now());
    return new Promise((resolve, reject) => {
      const timer = runtime.after(timeoutMs, () =>
        reject(
          new OperationTimeoutError(`unregistering "${name}"`, timeoutMs, durability.storeFailureOf(name)),
        ),
      );
      ending.finally(() => timer.cancel()).then(resolve, reject);
    });
  }

  /**
   * Returns a function that waits for enough peers to acknowledge a row and then calls `done`. It calls
   * `failed` instead if the deadline passes, or if this node has been fenced since `watchAcknowledgements`
   * was called.
   */
  private watchAcknowledgements(
    quorum: number | undefined,
    deadline: number,
    requester: NodeId | undefined,
    fencedReason: () => string,
    failed: (error: unknown) => void,
  ): (row: Row, done: () => void) => void {
    const wasFenced = quorum === undefined ? () => false : this.watchIncarnation();
    return (row, done) =>
      this.rowAcks.whenAcknowledged(row, deadline, requester, (error) => {
        if (error) failed(error);
        else if (wasFenced()) failed(new NodeUnavailableError(this.parts.self, fencedReason()));
        else done();
      });
  }

  /** Returns a function that reports whether this node has been fenced and has rejoined since this call. */
  private watchIncarnation(): () => boolean {
    const { membership } = this.parts;
    const { incarnation } = membership.members.self.info;
    return () => membership.members.self.info.incarnation !== incarnation;
  }

  /**
   * Throws if the type is below its quorum. Unreachable nodes could then be running or restarting the worker,
   * so it can't be unregistered.
   */
  private assertQuorum({ name, type }: Row): void {
    const { placements } = this.parts;
    if (placements.isBelowQuorum(type) && placements.isProvided(type)) throw this.noOwnerError(name, type);
  }

  /** Throws if a quorum that this node can't reach may have registered the name, and no store would show that. */
  private assertNotInMinority(name: string): void {
    const { host, placements, membership, isStored } = this.parts;
    for (const type of host.types)
      if (placements.isBelowQuorum(type) && !isStored(type) && membership.fencing.isAnyUnreachable(type))
        throw new NoNodeAvailableError(
          `Can't tell whether "${name}" is registered, because ${type} has no quorum`,
        );
  }

  /** Throws if the worker may be running on the other side of a partition, which wouldn't learn why its row is gone. */
  private assertNotStandingBy({ name, type }: Pick<Row, 'name' | 'type'>): void {
    const { roster } = this.parts;
    if (roster?.standsByFor(type))
      throw new NoNodeAvailableError(`"${name}" can't be unregistered now: ${roster.standby}`);
  }

  /**
   * Throws if a quorum worker might still be running on an unreachable node. If the worker's class was
   * removed, the name has no owner to check this, so every node that could have hosted it must be known to
   * have stopped.
   */
  private assertNoUnreachableHost({ name, type }: Row): void {
    const { placements, membership } = this.parts;
    const unreachable =
      placements.quorumOf(type) === undefined ? undefined : membership.unreachableHostOf(type);
    if (unreachable === undefined) return;
    throw new NoNodeAvailableError(
      `"${name}" may still be running on ${unreachable}, which provided ${type} and is unreachable`,
    );
  }

  private noOwnerError(name: string, type: string): NoNodeAvailableError | UnknownWorkerTypeError {
    const { placements } = this.parts;
    if (!placements.isProvided(type)) return new UnknownWorkerTypeError(type);
    const why = placements.isBelowQuorum(type)
      ? `without a quorum: ${placements.eligible(type).length} of ${placements.quorumOf(type)} required nodes are available`
      : `now: ${this.whyNoOwner(type)}`;
    return new NoNodeAvailableError(`No node can host "${name}" ${why}`);
  }

  private whyNoOwner(type: string): string {
    const { placements } = this.parts;
    const eligible = placements.eligible(type).length;
    if (eligible > 0) return `the strategy of ${type} chose none of the ${eligible} eligible node(s)`;
    const refusals = placements
      .refusals(type)
      .flatMap(({ node, refusal }) => (refusal === undefined ? [] : [`${node}: ${refusal}`]));
    const more = refusals.length - MAX_REFUSALS;
    return `${refusals.slice(0, MAX_REFUSALS).join('; ')}${more > 0 ? `; and ${more} more` : ''}`;
  }

  /**
   * Asks a name's coordinator for its row. The name counts as absent only if neither the coordinator nor this
   * node has a row, and both have a complete registry. Retries until the result is certain or the deadline
   * passes.
   */
  private async queryCoordinator(name: string, deadline: number): Promise<Row | 'unreachable' | undefined> {
    const { placements, self, runtime, waiters } = this.parts;
    do {
      const coordinator = placements.coordinatorOf(name);
      if (coordinator !== undefined && coordinator !== self) {
        const reply = await sendRequest(this.parts, coordinator, { kind: FrameKind.Locate, name }, deadline);
        if (reply?.row && reply.node !== null) return new Row(reply.row, reply.node);
        if (reply?.outcome !== 'ok') {
          await jitteredDelay(this.parts, RETRY_MS);
          continue;
        }
      }
      const row = this.knownRow(name);
      if (row !== 'unsure') return row;
      await waiters.untilChanged(name, deadline);
    } while (runtime.now() < deadline);
    return 'unreachable';
  }

  /**
   * Returns the name's row from the local registry, reporting an orphan as suspended. If there is no row and
   * the registry is complete, returns `undefined`. If the registry is incomplete, returns `unsure` instead.
   */
  private knownRow(name: string): Row | 'unsure' | undefined {
    const { index, completeness } = this.parts;
    const row = index.get(name);
    if (row?.orphaned) return new Row({ ...rowContentOf(row), status: RowStatus.suspended }, row.node);
    if (row && row.status !== RowStatus.claiming) return row;
    return completeness.isComplete ? undefined : 'unsure';
  }

  /**
   * Waits for a change if this node is still joining and may not know all its peers. Otherwise, resolves to
   * false immediately.
   */
  private async untilViewChangedWhileJoining(name: string, deadline: number): Promise<boolean> {
    if (this.parts.membership.members.self.status !== 'joining') return false;
    return this.parts.waiters.untilChanged(name, deadline);
  }

  /**
   * Waits for a row to change. If the row came from the coordinator and isn't in the local registry, waits
   * only briefly: the registration may already have ended, and this node would then never see a change.
   */
  private async untilRowChanged(row: Row, deadline: number): Promise<void> {
    const { index, waiters, runtime } = this.parts;
    const isShown = index.get(row.name) === row;
    await waiters.untilChanged(
      row.name,
      isShown ? deadline : Math.min(deadline, runtime.now() + UNREAD_ROW_RETRY_MS),
    );
  }

  private assertOwnRegistration(row: Row, registration: string): Row {
    if (row.registration === registration) return row;
    throw alreadyRegistered(this.parts, row);
  }

  /** Returns a new registration ID. The per-process token makes it unique across the cluster. */
  private newRegistration(): string {
    return `${this.token}-${++this.registrations}`;
  }
}

/**
 * Returns the prefix for a process's registration IDs. The prefix is short because every row contains it.
 * It's a hash rather than a random value because tests give every node the same random numbers.
 */
function tokenOf(node: NodeId, startedAt: number): string {
  const life = `${node} ${startedAt}`;
  return [1, 2].map((seed) => (finalizeHash(hashString(seed, life)) >>> 0).toString(36)).join('');
}

/**
 * Creates the error for an `unregister` whose reply was lost. Another attempt could end the name's next
 * registration too.
 */
function unknownEndError({ name, node }: Row): NodeUnavailableError {
  return new NodeUnavailableError(
    node,
    `"${name}" may have been unregistered by this request, but a link was lost before that was confirmed`,
  );
}

function endedSinceError(self: NodeId, name: string): NodeUnavailableError {
  return new NodeUnavailableError(self, `"${name}" was registered, but has since been unregistered`);
}

/**
 * Converts a local start result to the form of a remote one. `elsewhere` means that the owner has just
 * changed.
 */
function resultOf(started: Row | 'elsewhere'): Row | { readonly owner: null } {
  return started === 'elsewhere' ? { owner: null } : started;
}

function assertType(worker: Pick<Row, 'name' | 'type'>, type = worker.type): void {
  if (type !== worker.type) throw new WorkerTypeMismatchError(worker.name, type, worker.type);
}
