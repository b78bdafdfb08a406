// Stops local workers permanently (guarantees P3 and P6). This happens when a worker is unregistered, stops
// itself, fails too often, is tombstoned by another node, or loses a conflict. When a registration ends, the
// worker stops before its row is removed. Otherwise, another node could start a second activation while the
// first was still running.
import { NodeUnavailableError, type SwarmError, WorkerNotFoundError } from '../../common/errors/index.js';
import { runSliced } from '../../common/runtime/slices.js';
import { RowStatus, type Row, UntrackReason } from '../tracker/row.js';
import { FrameKind, type TombstonesFrame } from '../../protocol/frame.js';
import { alwaysHasState, type DieReason } from '../workers/api/worker-definition.interface.js';
import type { Message } from '../workers/mailbox/message.js';
import type { RegistrationParts } from './registration-parts.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import type { StoppedWorker } from '../workers/worker-host.interface.js';

/**
 * The maximum time that a stopped worker's last replies are delayed while peers acknowledge that its name is
 * free. The limit is needed because a peer can hang.
 */
const REPLICATED_WITHIN_MS = 250;
/** The maximum time that a stopping worker waits for its final state to reach the store. */
const SAVED_WITHIN_MS = 5_000;

type EndReason = 'unregistered' | 'stopped' | 'failed';

type WorkerStopsParts = Pick<
  RegistrationParts,
  | 'self'
  | 'runtime'
  | 'transport'
  | 'membership'
  | 'index'
  | 'rows'
  | 'logPublisher'
  | 'peerRows'
  | 'orphans'
  | 'tombstones'
  | 'waiters'
  | 'host'
  | 'durability'
  | 'storedNames'
  | 'hostedReplicas'
  | 'history'
  | 'idleWaiters'
  | 'isStored'
  | 'emit'
  | 'trace'
  | 'reroute'
  | 'cancelMove'
>;

export class WorkerStops {
  /** @param fellAsleep called once an idle worker has stopped and its row is removed */
  constructor(
    private readonly parts: WorkerStopsParts,
    private readonly fellAsleep?: (row: Row) => void,
  ) {}

  /**
   * Stops a worker and ends its registration. Returns synchronously if there is nothing to wait for.
   *
   * @param isReplaced true if another local registration is taking over the name
   * @returns false if the registration had already ended
   */
  endRegistration(row: Row, reason: EndReason, isReplaced = false): Promise<boolean> | boolean {
    const { host, rows, cancelMove } = this.parts;
    if (!rows.has(row)) return false;
    cancelMove(row);
    if (!row.isRunning || !this.leavesStore(row, reason) || !rows.transition(row, 'save'))
      return this.end(row, reason, isReplaced);
    if (reason === 'stopped') host.delayLastReplies(row.name);
    // Don't wait for a failing save: a full store rejects saves until names are unregistered.
    if (reason === 'unregistered' && this.parts.durability.storeFailureOf(row.name) !== undefined)
      return this.end(row, reason, isReplaced);
    const isIdle = host.pause(row.name, SAVED_WITHIN_MS);
    if (!(isIdle instanceof Promise)) return this.end(row, reason, isReplaced);
    // Wait for the save, because the worker's last replies can't be sent until the state behind them is
    // persisted.
    return isIdle.then(() => {
      // A conflict may have replaced the row in the meantime to renew its fencing token.
      const current = rows.get(row.name);
      return current?.registration === row.registration && this.end(current, reason, isReplaced);
    });
  }

  /**
   * Stops a worker whose registration ended elsewhere. Its unsaved changes are lost anyway, so this doesn't
   * wait for a save.
   */
  registrationGone(row: Row): void {
    if (!this.parts.rows.has(row)) return;
    this.parts.cancelMove(row);
    void this.end(row, 'unregistered', false);
  }

  private end(row: Row, reason: EndReason, isReplaced: boolean): Promise<boolean> | boolean {
    const { host, rows, reroute, storedNames } = this.parts;
    if (!rows.transition(row, isReplaced ? 'replace' : 'end')) return false;
    if (row.status === RowStatus.claiming) return this.untrack(row, reason, isReplaced);
    const { waiting, completion, sendReplies } = host.stop(row.name, reason, true);
    if (!this.hasSuccessor(row)) rejectMessages(waiting, () => new WorkerNotFoundError(row.name));
    else if (waiting.length > 0) reroute(row.name, waiting);
    const untrack = (): Promise<boolean> | boolean => {
      const untracked = this.untrack(row, reason, isReplaced);
      if (sendReplies) this.whenReplicated(() => sendReplies());
      return untracked;
    };
    const remove = (): Promise<boolean> | boolean => {
      if (!storedNames || row.isPinned || reason === 'failed') return untrack();
      rows.transition(row, 'delete');
      if (!this.isInStore(row)) return storedNames.removeLeftover(row).then(untrack);
      const removal = storedNames.remove(row, reason === 'stopped');
      return removal.then((isRemoved) => (isRemoved ? untrack() : this.stopRefused(row, sendReplies)));
    };
    return completion ? completion.then(remove) : remove();
  }

  /** Handles a worker that stopped itself after it had been replaced. Its registration continues with the other activation. */
  private stopRefused(row: Row, sendReplies: StoppedWorker['sendReplies']): false {
    const { rows, self } = this.parts;
    const current = rows.get(row.name);
    if (current?.registration === row.registration && rows.transition(current, 'withdraw'))
      this.reportStopped(current, 'conflict');
    const reason = `"${row.name}" wasn't stopped, because another node has claimed its state: the message may or may not have been handled`;
    sendReplies?.(new NodeUnavailableError(self, reason));
    return false;
  }

  /**
   * Puts an idle worker to sleep. Its registration stays in the store, and the next message wakes it.
   *
   * @param fence the fencing token of the idle activation
   */
  fallAsleep(name: string, fence: number): void {
    const { host, rows, cancelMove, reroute } = this.parts;
    const row = rows.get(name);
    if (row?.fence !== fence || !this.isInStore(row) || !rows.transition(row, 'fallAsleep')) return;
    cancelMove(row);
    const { waiting, completion } = host.stop(name, 'stopped', false);
    if (waiting.length > 0) reroute(name, waiting);
    const untrack = (): void => {
      const current = rows.get(name);
      if (current?.registration !== row.registration || !rows.transition(current, 'sleep')) return;
      this.reportStopped(current, 'stopped', true);
      this.fellAsleep?.(current);
    };
    if (completion) void completion.then(untrack);
    else untrack();
  }

  /**
   * Returns true if the registration is persisted in the store. If the worker's class was renamed or removed,
   * the registration is assumed to be persisted.
   */
  private isInStore({ type, isPinned }: Row): boolean {
    const { storedNames, host, isStored } = this.parts;
    return storedNames !== undefined && !isPinned && (isStored(type) || !host.definition(type));
  }

  /** Returns true if a worker whose row has been removed, on any node, is only asleep. */
  continuesInStore({ type, node, isPinned, registration }: Row): boolean {
    const { tombstones, host, storedNames, isStored, membership } = this.parts;
    if (isPinned || tombstones.has(registration)) return false;
    const definition = host.definition(type);
    if (definition && storedNames) return isStored(type) && alwaysHasState(definition);
    return membership.members.get(node)?.info.store?.types.includes(type) === true;
  }

  /**
   * Returns true if ending the registration deletes it from the store. A worker that failed too often stays
   * in the store, and the next message restarts it.
   */
  private leavesStore(row: Row, reason: EndReason): boolean {
    return reason !== 'failed' && this.isInStore(row);
  }

  /** Runs `task` once all peers have acknowledged the log, or after `REPLICATED_WITHIN_MS`. */
  private whenReplicated(task: () => void): void {
    const { logPublisher, runtime } = this.parts;
    const done = (): void => {
      timer.cancel();
      task();
    };
    const timer = runtime.after(REPLICATED_WITHIN_MS, () => {
      cancelWait();
      task();
    });
    const cancelWait = logPublisher.whenAcknowledged(Infinity, undefined, done);
  }

  /**
   * Returns true if the worker is stopping, but messages to its name should wait instead of failing. Messages
   * wait if the worker is falling asleep, being deleted from the store, or being replaced by another
   * registration.
   */
  hasSuccessor(row: Row): boolean {
    const { rows, index } = this.parts;
    if (!rows.isStopping(row)) return false;
    const phase = rows.phaseOf(row);
    if (phase !== 'ending') return phase !== 'saving';
    return index
      .rowsOf(row.name)
      .some(({ status, registration }) => status === RowStatus.claiming && registration !== row.registration);
  }

  /** Removes a stopped worker's row, and adds a tombstone unless the registration stays in the store. */
  private untrack(row: Row, reason: EndReason, isReplaced: boolean): Promise<boolean> | boolean {
    const { rows, tombstones, orphans } = this.parts;
    const current = rows.get(row.name);
    if (current?.registration !== row.registration) return false;
    // The row was replaced in the meantime and may belong to a new activation, which must be stopped too.
    if (current !== row) return this.endRegistration(current, reason, isReplaced);
    const hasStopped = reason === 'stopped';
    if (reason === 'failed' && this.isInStore(row)) {
      rows.untrack(row, UntrackReason.withdrawn);
      this.reportStopped(row, reason);
      return true;
    }
    tombstones.add(row.name, row.registration, hasStopped);
    orphans.registrationEnded(row.name, row.registration);
    rows.untrack(row, hasStopped ? UntrackReason.stopped : UntrackReason.ended);
    this.reportStopped(row, reason);
    return true;
  }

  /**
   * Stops a worker that lost a conflict. Removes its row immediately and reroutes its queued messages to the
   * winner.
   */
  yieldName(row: Row): void {
    const { host, rows, cancelMove, reroute } = this.parts;
    if (!rows.has(row)) return;
    cancelMove(row);
    const waiting = row.status === RowStatus.claiming ? [] : host.stop(row.name, 'conflict').waiting;
    rows.untrack(row, UntrackReason.yielded);
    reroute(row.name, waiting);
    this.reportStopped(row, 'conflict');
  }

  /** Stops a worker whose state is outdated, and parks its row. Its queued messages wait for the next activation. */
  stepDown(row: Row): void {
    const { host, rows, reroute } = this.parts;
    const { waiting } = host.stop(row.name, 'conflict');
    rows.transition(row, 'suspend');
    reroute(row.name, waiting);
  }

  onTombstones({ registrations, areExpired }: TombstonesFrame): void {
    for (const [name, registration] of registrations) this.addTombstone(name, registration, areExpired);
  }

  /** Records that a registration has ended, and stops its worker if it's running here. */
  addTombstone(name: string, registration: string, isExpired = false): void {
    if (isExpired) this.parts.tombstones.addExpired(name, registration);
    else this.parts.tombstones.add(name, registration);
    this.parts.peerRows.reportEnded(name, registration);
    this.parts.waiters.wake(name);
    this.parts.hostedReplicas.rowChanged(name);
    this.endedElsewhere(name, registration);
  }

  /**
   * Handles a registration that was ended on another node: removes its orphans, and stops its worker if it's
   * running here.
   */
  endedElsewhere(name: string, registration: string): void {
    const { orphans, rows } = this.parts;
    orphans.registrationEnded(name, registration);
    const own = rows.get(name);
    if (own?.registration === registration) this.registrationGone(own);
  }

  /** Ends the registration of an orphan that has no eligible host. */
  endOrphan(row: Row): void {
    if (this.isInStore(row)) void this.parts.storedNames?.remove(row);
    this.endEverywhere(row);
  }

  /** Ends a registration whose worker isn't running anywhere, and broadcasts the tombstone. */
  endEverywhere({ name, registration }: Pick<Row, 'name' | 'registration'>, isExpired = false): void {
    const { transport, membership } = this.parts;
    const frame: TombstonesFrame = {
      kind: FrameKind.Tombstones,
      registrations: [[name, registration]],
      areExpired: isExpired,
    };
    this.onTombstones(frame);
    transport.broadcast([...membership.members.linkedIds()], frame);
  }

  /**
   * Stops all remaining workers when the node leaves. Their rows stay, so that other nodes restart them. Also
   * waits for conflict losers that are still stopping, because they may need resources that the application
   * is about to close.
   */
  async stopAllWorkers(): Promise<void> {
    const { runtime, rows, host, self } = this.parts;
    const stop = ({ name }: Row): void => {
      // The worker has already stopped or moved.
      if (!rows.get(name)) return;
      const { waiting } = host.stop(name, 'stopped');
      rejectMessages(
        waiting,
        () => new NotHandledError(self, `"${name}" stopped because its node shut down`),
      );
    };
    await new Promise<void>((done) => runSliced(runtime, [...rows.values()], stop, done));
    await host.allStopped();
  }

  private reportStopped({ name, type }: Row, reason: DieReason, sleeping = false): void {
    const { emit, history, trace, idleWaiters } = this.parts;
    emit({ type: 'worker-stopped', name, workerType: type, reason, ...(sleeping && { sleeping }) });
    const what = sleeping ? 'fell asleep here' : `stopped here: ${reason}`;
    history.note(name, what);
    trace(() => `"${name}" ${what}`);
    idleWaiters.recheck();
  }
}

/** Fails messages that will never be delivered. */
export function rejectMessages(waiting: readonly Message[], error: () => SwarmError): void {
  for (const message of waiting) message.reply(error());
}
