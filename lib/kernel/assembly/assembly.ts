// The kernel's composition root: builds the components of a node and wires them together.
import type { Member } from '../cluster/member.js';
import { QUIET_LOG_MS } from '../cluster/failure-detector.js';
import { Membership } from '../cluster/membership.js';
import { ReplicaNodeChoice } from '../durability/replica-node-choice.js';
import { durabilityPolicy } from '../durability/durability-policy.js';
import { DurabilityRouter } from '../durability/durability-router.js';
import { HostedReplicas } from '../durability/hosted-replicas.js';
import { MissedQuorums } from '../durability/missed-quorums.js';
import { QuorumReplicas } from '../durability/quorum-replicas.js';
import { ReplicaRecovery } from '../durability/replica-recovery.js';
import { ReplicaSaver } from '../durability/replica-saver.js';
import { StoreConnection } from '../durability/store-connection.js';
import { StoredNames } from '../durability/stored-names.js';
import { StoredWorkers } from '../durability/stored-workers.js';
import { StoreSaver } from '../durability/store-saver.js';
import { CoalescedChanges } from '../cluster/coalesced-changes.js';
import { Placements } from '../distribution/placements.js';
import { ring } from '../distribution/ring-strategy.js';
import { messageOf } from '../../common/errors/thrown.js';
import { IncomingMoves } from '../handoff/incoming-moves.js';
import { Conflicts } from '../handoff/conflicts.js';
import { ReplicaOffers } from '../handoff/replica-offers.js';
import { RecentFailures } from '../durability/recent-failures.js';
import { Drain } from '../handoff/drain.js';
import type { HandoffParts } from '../handoff/handoff-parts.js';
import { OutgoingMoves } from '../handoff/outgoing-moves.js';
import { QuorumSupervisor } from '../registration/quorum-supervisor.js';
import { Rebalancer } from '../handoff/rebalancer.js';
import { RemainingWorkers } from '../handoff/remaining-workers.js';
import { GroupFanOut } from '../messaging/group-fan-out.js';
import { PendingRequests } from '../messaging/pending-requests.js';
import { RetryableHandlers } from '../messaging/retryable-handlers.js';
import { Router, type RouterParts } from '../messaging/router.js';
import { NameCoordinator } from '../registration/name-coordinator.js';
import { Replication } from '../registration/replication.js';
import { DueReminders } from '../registration/due-reminders.js';
import { Endings } from '../registration/endings.js';
import { Expiry } from '../registration/expiry.js';
import { GroupChanges } from '../registration/group-changes.js';
import { ProcessCrashes } from '../registration/process-crashes.js';
import { TombstoneQuery } from '../registration/tombstone-query.js';
import { Registrar } from '../registration/registrar.js';
import { RepeatedNodeDeaths } from '../registration/repeated-node-deaths.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { NotRunningReasons } from '../registration/not-running-reasons.js';
import { Starts } from '../registration/starts.js';
import { Supervisor } from '../registration/supervisor.js';
import { Failover } from '../registration/failover.js';
import { HybridLogicalClock } from '../../common/runtime/hybrid-logical-clock.js';
import { LimitedLogger, LoggerPerType } from '../../common/runtime/limited-logger.js';
import { IdleWaiters } from '../../common/runtime/idle-waiters.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { WorkerStore } from '../../stores/index.js';
import { Tombstones } from '../tracker/tombstones.js';
import { NameSearch } from '../tracker/name-search.js';
import { NameWaiters } from '../tracker/name-waiters.js';
import { orphanRules } from '../tracker/orphan-rules.js';
import { Orphans } from '../tracker/orphans.js';
import { OwnRows } from '../tracker/own-rows.js';
import { OwnStream } from '../tracker/own-stream.js';
import { PacedSender } from '../tracker/paced-sender.js';
import { RegistryCompleteness } from '../tracker/registry-completeness.js';
import { RegistryIndex } from '../tracker/registry-index.js';
import { RegistryWatch } from '../tracker/registry-watch.js';
import { PeerRows } from '../tracker/peer-rows.js';
import type { Row } from '../tracker/row.js';
import type { RegistrationResponseFrame } from '../../protocol/frame.js';
import type { Address, NodeId } from '../../protocol/node-info.js';
import { PROTOCOL, protocolHas } from '../../protocol/versions.js';
import type { RelayTransport } from '../../transport/relay/relay-transport.js';
import type { TransportHandler } from '../../protocol/transport.interface.js';
import { type EventLog, PlacementHistory } from '../../common/events/index.js';
import { dispatch } from './frame-dispatch.js';
import type { KernelOptions } from './kernel-options.js';
import type { KernelParts } from './kernel-parts.js';
import { PendingReminders } from './pending-reminders.js';
import { type LinkListener, linkListenersOf } from './link-listeners.js';
import { LostNodes } from './lost-nodes.js';
import { Queries, type QueryHandler } from './queries.js';
import { membershipReports } from './membership-reports.js';
import { ownInfo, ownQuorums } from './own-info.js';
import { routingRules } from './routing-rules.js';
import { ViewLog } from './view-log.js';
import { WorkerList } from './worker-list.js';
import { Streams } from '../streams/streams.js';

/** All components of a node. They're built once the node's address is known. */
export type Assembly = ReturnType<typeof assemble>;

/**
 * Builds the components of a node that is listening on `bound`.
 *
 * @param runtime a runtime that is closed when the node stops
 * @param viewChanged called after membership changes, at most once per `coalesceMs`
 * @param handleQuery handles monitoring queries from other nodes
 */
export function assemble(
  options: KernelOptions,
  parts: KernelParts,
  transport: RelayTransport,
  runtime: Runtime,
  bound: Address,
  events: EventLog,
  viewChanged: () => void,
  handleQuery: QueryHandler,
) {
  const { host, codec, refs, logger, discovery, observer, protocol = PROTOCOL } = parts;
  const clock = new HybridLogicalClock(runtime);
  const quorums = ownQuorums(options, host);
  const workerStore =
    parts.store && new WorkerStore(parts.store, options.cluster, runtime, parts.wrapStatement);
  const self = ownInfo(options, host, quorums, bound, clock, logger, workerStore?.database);
  const count = (counter: string): void => events.count(counter);
  const dropped = (name: string, pattern: string, reason: string): void =>
    events.messageDropped(name, pattern, reason);

  const waiters = new NameWaiters(runtime);
  const viewWaiters = new NameWaiters(runtime);
  const watch = new RegistryWatch(
    (error) => logger.error(`A registry listener threw an error: ${messageOf(error)}`),
    (row) => endings.continuesInStore(row),
  );
  const idleWaiters = new IdleWaiters(runtime);
  const history = new PlacementHistory(() => runtime.wallClock());
  const trace = options.debug
    ? (decision: () => string): void => logger.debug(decision())
    : (): void => undefined;
  const changedNames = new Set<string>();
  /**
   * Schedules a check of the name's moves and conflicts. The check is deferred because the index is still
   * being updated.
   */
  const noteChange = (name: string): void => {
    if (!outgoingMoves.isTracking(name) && !incomingMoves.has(name) && !conflicts.isContested(name)) return;
    if (changedNames.size === 0) runtime.defer(checkChangedNames);
    changedNames.add(name);
  };
  const checkChangedNames = (): void => {
    const names = [...changedNames];
    changedNames.clear();
    for (const name of names) {
      outgoingMoves.rowChanged(name);
      incomingMoves.rowChanged(name);
      if (conflicts.isContested(name)) conflicts.check(name);
    }
  };
  const index = new RegistryIndex({
    rowChanged(name, row, isVisibleChange) {
      stored?.nameSeen(name);
      coordinator.rowChanged(name);
      copies.rowChanged(name);
      waiters.wake(name);
      router.retry(name);
      if (isVisibleChange) watch.rowChanged(name, row);
      noteChange(name);
      if (row?.orphaned) failover.orphanAppeared(row);
    },
    rowMoved: (from, to) => router.workerMoved(from, to),
    rowRemoved(row) {
      if (row.isRunning && endings.continuesInStore(row)) router.workerFellAsleep(row);
    },
    rowHiding: (row) => watch.rowHiding(row),
    rowContested(name, row) {
      noteChange(name);
      // During a move, both the source and the target have a row. That isn't a conflict.
      if (!row.isPrepared || peerRows.awaitsSuccessor(name)) conflicts.check(name);
    },
  });

  const nameSearch = new NameSearch(runtime, index);
  const lostNodes = new LostNodes(runtime);
  const recentFailures = new RecentFailures(runtime);
  const reports = membershipReports(self.id, events, logger);
  const membership: Membership = new Membership({
    runtime,
    clock,
    transport,
    logger,
    discovery,
    self,
    relays: transport,
    quorums,
    options: { ...options, protocol },
    listener: {
      nodeLinked(member) {
        const { id, incarnation } = member.info;
        awaitingFirstLogRequest.add(id);
        lostNodes.nodeLinked(id);
        recentFailures.nodeReturned(member.info);
        retryable.nodeSeen(member.info);
        stream.nodeLinked(id);
        orphans.revive(id, incarnation, (table) => peerRows.nodeLinked(id, incarnation, table));
        recovery.nodeLinked(member);
        saver.membersChanged();
        incomingMoves.nodeLinked(id);
      },
      nodeUnlinked({ info: { id } }) {
        for (const part of linkListeners) part.nodeUnlinked(id);
      },
      nodeDown(member, reason, isReincarnated, cause) {
        const { id, incarnation } = member.info;
        lostNodes.nodeDown(member, reason, cause);
        if (cause !== 'left' && !isReincarnated) recentFailures.nodeFailed(member.info);
        missedQuorums.nodeDown(member, reason, cause, isReincarnated);
        if (announcedMembers.delete(id)) events.emit({ type: 'node-down', node: id, reason });
        const table = peerRows.takeTable(id);
        orphans.nodeDied(id, incarnation, table);
        if (table && !isReincarnated && cause !== 'left') repeatedDeaths.nodeDown(table);
        if (!isReincarnated) incomingMoves.nodeDown(id, incarnation);
        recovery.nodeDown(id);
        viewLog.nodeDown(id, reason);
      },
      ...reports,
      nodeConfirmedStopped(info, types) {
        reports.nodeConfirmedStopped(info, types);
        incomingMoves.nodeConfirmedStopped(info.id, info.incarnation);
      },
      selfFenced: (by, done) => quorumSupervisor.selfFenced(by, done),
      leaseExtended: (type, until) => quorumSupervisor.leaseExtended(type, until),
      leasesChanged(lost, regained) {
        starts.leaseLost(lost);
        quorumSupervisor.leasesChanged(lost, regained);
        if (regained.length > 0) conflicts.leaseRegained();
        membershipChanged();
      },
      leaseStale: (types, done) => quorumSupervisor.leaseStale(types, done),
      trustedUntil(until) {
        for (const type of host.types) if (!quorums.has(type)) host.allowMessagesUntil(type, until, false);
      },
      stallEnded(hasWitness) {
        if (!hasWitness) conflicts.rivals.reportUnwitnessed();
        conflicts.nodeSynced();
        saver.resume();
        membershipChanged();
      },
      areOrphansSettled: (): boolean => orphans.isSettled,
      nodeStatusChanged: (member) => announce(member),
      nodeSynced() {
        conflicts.nodeSynced();
        copies.checkAll();
      },
      selfUp: () => announce(membership.members.self),
      incarnationEnding: () => missedQuorums.incarnationEnding(),
      reincarnated: (incarnation) => (stream.log.table.incarnation = incarnation),
      membershipChanged,
      logPositionOf(id, incarnation) {
        stream.log.flush();
        const table = peerRows.tableOf(id);
        return table?.incarnation === incarnation ? table.seq : orphans.logPositionOf(id, incarnation);
      },
      requestRest: (peer, id, incarnation) => orphans.requestRest(peer, id, incarnation),
      logState: (peer) => stream.logStateFor(peer),
      sendAfterOrphans: (peer, frame) => orphans.sendAfterOrphans(peer, frame),
    },
  });
  const { members, fencing, leases, stall } = membership;
  const retryable: RetryableHandlers = new RetryableHandlers((node) => {
    const member = members.get(node);
    return member === members.self || protocolHas(member?.protocol ?? 0, 'Call.attempt')
      ? member?.info
      : undefined;
  });
  retryable.nodeSeen(self);
  const missedQuorums: MissedQuorums = new MissedQuorums({ members, leases, quorums });
  const repeatedDeaths = new RepeatedNodeDeaths({ runtime, logger, isReporter: () => members.isReporter });

  /** Members for which `node-up` has been emitted. */
  const announcedMembers = new Set<NodeId>();
  const viewLog = new ViewLog();
  const announce = ({ status, info: { id } }: Member): void => {
    if (status !== 'up' || announcedMembers.has(id)) return;
    announcedMembers.add(id);
    if (id !== self.id) viewLog.nodeUp(id);
    events.emit({ type: 'node-up', node: id });
  };
  const view = new CoalescedChanges(runtime, options.coalesceMs, viewChanged);
  function membershipChanged(): void {
    stall.membershipChanged();
    waiters.wakeAll();
    viewWaiters.wakeAll();
    router.parked.retryAll();
    membership.fencing.check();
    stream.peersChanged();
    failover.scan();
    incomingMoves.orphansSettled();
    saver.membersChanged();
    missedQuorums.membersChanged();
    copies.checkAll();
    view.note();
    idleWaiters.recheck();
  }

  const awaitingFirstLogRequest = new Set<NodeId>();
  let pingDue = false;
  const pingWhenQuiet = (): void => {
    if (pingDue) return;
    pingDue = true;
    runtime.after(QUIET_LOG_MS, () => {
      pingDue = false;
      if (runtime.now() - stream.lastChangeAt < QUIET_LOG_MS) pingWhenQuiet();
      else membership.detector.pingAll();
    });
  };
  const stream = new OwnStream({
    node: self.id,
    incarnation: self.incarnation,
    runtime,
    transport,
    peerCaughtUp(peer) {
      orphans.sendAllOrphans(peer, () => membership.acceptance());
      // The tombstone list can be long, so only the oldest member sends it.
      if (members.get(peer)?.status === 'joining' && members.isOldest) sender.send(peer, tombstones.frames());
    },
    logGrew: pingWhenQuiet,
    peerCount: (): number => members.peerCount,
  });
  const rows = new OwnRows(self.id, stream.log, index);
  const tombstones = new Tombstones();
  const peerRows = new PeerRows({
    ...{ runtime, transport, clock, index, tombstones, count, trace },
    rulesOutMove: (source): boolean => completeness.rulesOutMove(source),
    crashesChanged: (row) => crashes.mergeCrashes(row),
    replicaNodesChanged: (name) => copies.rowChanged(name),
    registrationEnded(name, registration) {
      orphans.registrationEnded(name, registration);
      // Deferred because the index is still being updated.
      if (rows.get(name)?.registration === registration)
        runtime.defer(() => endings.endedElsewhere(name, registration));
    },
  });
  const placements = new Placements(
    members,
    options.strategy,
    ring(),
    (type) => host.definition(type)?.strategy,
    (message) => logger.error(message),
    membership.fencing,
  );
  const orphans = new Orphans({
    runtime,
    transport,
    index,
    tombstones,
    pollMs: options.pollMs,
    linkedPeers: () => members.linkedIds(),
    carriedOverRows: (node, incarnation) => peerRows.carriedOverRowsOf(node, incarnation),
    ...orphanRules(members, peerRows, placements),
    orphansSettled() {
      peerRows.orphansSettled();
      membershipChanged();
    },
    trace,
  });
  const completeness = new RegistryCompleteness({ members, membership, orphans, quorums });

  const pendingRequests = new PendingRequests<RegistrationResponseFrame>(runtime);
  const sender = new PacedSender(runtime, transport);
  const stateSender = new PacedSender(runtime, transport);
  /** Sends state replicas. It has its own queue so that replication never waits behind moving workers. */
  const replicaSender = new PacedSender(runtime, transport);
  const limitedLogger = new LimitedLogger(runtime, logger);
  const typeLogger = new LoggerPerType(runtime, logger);
  const quorumReplicas = new QuorumReplicas({ members, fencing, leases, placements, stream, quorums });
  const { isStored, isBackedUp, isDurable, hasQuorumReplicas } = durabilityPolicy(
    host,
    quorumReplicas,
    parts.store !== undefined,
  );
  const routing = routingRules(members, peerRows, placements, transport);
  const isContested = (name: string): boolean => conflicts.rivals.isContested(name);
  const copies = new HostedReplicas({
    ...{ self: self.id, runtime, members, index, peerRows, tombstones, completeness, sender },
    maxBytes: options.maxBackupBytes,
    offer: (replica, row): boolean => replicaOffers.offer(replica, row),
    released: idleWaiters.recheck,
  });
  const replicaNodeChoice: ReplicaNodeChoice = new ReplicaNodeChoice(
    members,
    placements,
    runtime,
    Math.max(options.acks, 1),
    quorumReplicas,
    () => saver.membersChanged(),
  );
  const saver: ReplicaSaver = new ReplicaSaver(
    {
      ...{ self: self.id, runtime, transport, members, rows, stream, host, quorumReplicas },
      logger: limitedLogger,
      sender: replicaSender,
      acks: options.acks,
      mustWait: (name, type) => stall.isStalled || (isContested(name) && !host.definition(type)?.conflict),
    },
    replicaNodeChoice,
    copies,
  );
  const recovery = new ReplicaRecovery(
    {
      ...{ runtime, clock, transport, members, rows, host, index, completeness, missedQuorums },
      ...{ codec, quorums, stall, recentFailures, acks: options.acks },
      silentNodes: () => lostNodes.silentQuorumHosts([...members.peers()]),
      sender: replicaSender,
      emit: (event) => events.emit(event),
    },
    copies,
  );
  const store: StoreConnection | undefined =
    workerStore &&
    new StoreConnection(
      {
        runtime,
        logger,
        observer,
        emit: (event) => events.emit(event),
        statusChanged() {
          membership.setAwaitsStore(store?.hasReplied === false);
          idleWaiters.recheck();
        },
      },
      workerStore,
    );
  const storeParts = {
    self: self.id,
    runtime,
    clock,
    members,
    rows,
    tombstones,
    host,
    logger: limitedLogger,
  };
  const stored = store && new StoredNames(storeParts, store);
  const storeSaver =
    stored &&
    new StoreSaver(
      {
        ...storeParts,
        emit: (event) => events.emit(event),
        claimLost: (row) => supervisor.claimLost(row),
        stateRejected: ({ name, fence }, error) => supervisor.requestFailure(name, fence, error),
        registrationGone: (row) => endings.registrationGone(row),
        isAnyNodeSilent: () => lostNodes.isAnySilent,
        hasEnded: (row) => tombstoneQuery.hasEnded(row),
      },
      store,
      stored,
    );
  const states = new DurabilityRouter({
    ...{ rows, index, host, saver, recovery, store, typeLogger, isStored, isBackedUp, hasQuorumReplicas },
    copies,
    quorumReplicas,
    stored: storeSaver,
  });
  const storedWorkers =
    workerStore &&
    store &&
    new StoredWorkers({ runtime, logger: limitedLogger, index, connection: store, store: workerStore });
  const pendingReminders = new PendingReminders({ runtime, rows, host, isStored, storedWorkers });
  const workerList = new WorkerList({ self: self.id, clock, index, nameSearch, host, storedWorkers });
  const shared: RegistrationParts = {
    self: self.id,
    runtime,
    clock,
    transport,
    membership,
    placements,
    index,
    rows,
    stream,
    peerRows,
    orphans,
    tombstones,
    waiters,
    host,
    states,
    stored,
    copies,
    isStored,
    pendingRequests,
    codec,
    refs,
    logger: limitedLogger,
    typeLogger,
    acks: options.acks,
    registerTimeoutMs: options.registerTimeoutMs,
    maxArgsBytes: options.maxArgsBytes,
    history,
    idleWaiters,
    completeness,
    emit: (event) => events.emit(event),
    count,
    trace,
    reroute: (name, waiting) => router.reroute(name, waiting),
    cancelMove(row) {
      outgoingMoves.cancel(row);
      supervisor.cancelRestart(row);
    },
    whyNotRunning: (row) => (rows.has(row) ? supervisor.whyNotRunning(row) : undefined),
    delaysStart: (row) => crashes.delaysStart(row),
    rowSettled(row, ringVersion) {
      supervisor.rowSettled(row);
      if (ringVersion !== members.ringVersion) rebalancer.checkPlacement(row);
    },
  };
  const coordinator = new NameCoordinator(shared);
  const replication = new Replication(shared);
  const starts = new Starts(shared, coordinator, replication, (row, error) =>
    supervisor.startFailed(row, error),
  );
  const endings: Endings = new Endings(shared, (row) => expiry?.fellAsleep(row));
  const expiry =
    storedWorkers &&
    new Expiry({
      ...shared,
      members,
      store: storedWorkers,
      expired: (worker) => endings.endEverywhere(worker, true),
    });
  const crashes = new ProcessCrashes(shared);
  const supervisor = new Supervisor(shared, starts, endings);
  const tombstoneQuery = new TombstoneQuery(shared, endings);
  const registrar = new Registrar(shared, starts, endings, replication, tombstoneQuery);
  const notRunningReasons = new NotRunningReasons(shared);
  const failover = new Failover(shared, starts, tombstoneQuery);
  const groupChanges = new GroupChanges(shared, (...change) => incomingMoves.changeGroup(...change));

  const handoff: HandoffParts = {
    ...shared,
    replication,
    starts,
    endings,
    recovery,
    supervisor,
    crashes,
    sender,
    stateSender,
    suspendIfWithoutSeat: (row) => quorumSupervisor.suspendIfWithoutSeat(row),
    maxPayloadBytesFor: routing.maxPayloadBytesFor,
    mayBeReplaced: (row) => states.mayDiverge(row) && (stall.isStalled || isContested(row.name)),
    handoff: options.handoff,
  };
  const outgoingMoves = new OutgoingMoves(handoff);
  const incomingMoves = new IncomingMoves(handoff, failover);
  const conflicts = new Conflicts(handoff, outgoingMoves);
  const replicaOffers = new ReplicaOffers(handoff, conflicts.rivalStates, isContested);
  // Bypass the rate-limited logger, so that a flood of messages about workers can't suppress those about the
  // node itself.
  const quorumSupervisor = new QuorumSupervisor({
    ...shared,
    logger,
    quorums,
    leaseMs: options.leaseMs,
    cancelStart: (row) => starts.quorumLost(row),
    cancelIncomingMove: (row) => incomingMoves.cancel(row),
    rescanRows: () => rebalancer.scan(),
  });
  const rebalancer = new Rebalancer(handoff, outgoingMoves, quorumSupervisor);
  const isIdle = (): boolean =>
    router.pending.size + router.waiting + groups.size + pendingRequests.size + streams.writers.size === 0;
  const remainingWorkers = new RemainingWorkers({
    ...shared,
    hasQueuedWork: () => router.waiting + starts.size > 0,
  });
  const drain = new Drain({
    ...handoff,
    logger,
    outgoingMoves,
    rebalancer,
    incomingMoves,
    conflicts,
    remainingWorkers,
    isIdle,
  });

  const messaging: RouterParts = {
    self: self.id,
    runtime,
    transport,
    index,
    host,
    codec,
    refs,
    callTimeoutMs: options.callTimeoutMs,
    maxPayloadBytes: options.maxPayloadBytes,
    ...routing,
    completeness,
    hasStore: stored !== undefined,
    retryable,
    process: self.firstIncarnation,
    awaitRow: (name, timeoutMs, missing) => registrar.awaitRow(name, timeoutMs, missing),
    forwardedCallsSettled: idleWaiters.recheck,
    isPrepared: (name: string) => incomingMoves.has(name),
    hasSuccessor: (row: Row) => endings.hasSuccessor(row),
    reasonNotRunning: notRunningReasons.reasonFor,
    isFinishing: () => remainingWorkers.isFinishing,
    storeFailureOf: (name) => states.storeFailureOf(name),
    dropped,
    warn: (line: string) => logger.warn(line),
    observer,
  };
  const router = new Router(messaging);
  const groups = new GroupFanOut(messaging, router);
  const streams = new Streams({
    ...messaging,
    call: (name, call) => router.call(name, call),
    rowOf: (name) => index.get(name),
    registrationOf: (name) => rows.get(name)?.registration ?? '',
  });
  const queries = new Queries({ self: self.id, runtime, transport, codec, refs }, handleQuery);

  host.attach({
    node: self.id,
    leaseMs: options.leaseMs,
    renewLeases: () => membership.detector.pingAll(),
    joinGroup: (group, name) => groupChanges.changeMembership(group, name, true),
    leaveGroup: (group, name) => groupChanges.changeMembership(group, name, false),
    failWorker: (name, fence, error) => supervisor.requestFailure(name, fence, error),
    stopWorker: (name, fence) => supervisor.requestStop(name, fence),
    workerIdle: (name, fence) => endings.fallAsleep(name, fence),
    reminderFailed: (failure) => events.emit({ type: 'reminder-failed', ...failure }),
    isDurable,
    isStored,
    isContested,
    isReachable: (node) => node === members.self.info.id || members.get(node)?.linked === true,
    hasOlderHosts: () =>
      [...members.peers()].some(
        (peer) => peer.info.hosting && !protocolHas(peer.protocol, 'Records.hashedKeys'),
      ),
    stateChanged: (name, state) => states.stateChanged(name, state),
    storeFailureOf: (name) => states.storeFailureOf(name),
    verifySaved: (name) => states.verifySaved(name),
    callTimeoutMs: options.callTimeoutMs,
    openChannel: (reader, id, name) => streams.writers.open(reader, id, name),
    stateEnded: (name, endsRegistration) => states.stateEnded(name, endsRegistration),
  });

  const dueReminders =
    store &&
    new DueReminders({
      ...{ runtime, members, index, stored: store, completeness },
      logger: limitedLogger,
      wake: (name) => registrar.awaitRow(name, options.registerTimeoutMs),
    });
  dueReminders?.start();
  expiry?.start();
  membership.setAwaitsStore(store !== undefined);
  void store?.probe();

  const handler: TransportHandler = {
    hello: () => membership.hello(),
    admit: (hello) => membership.admit(hello),
    linkOpened: (peer) => membership.linkOpened(peer),
    linkClosed: (peer, reason) => membership.linkClosed(peer, reason),
    drained(peer) {
      membership.linkDrained(peer);
      stream.linkDrained(peer);
    },
    dialed: (address, outcome) => membership.dialEnded(address, outcome),
    frame(from, frame) {
      const member = members.get(from);
      if (!member?.linked) return;
      membership.frameReceived(member);
      dispatch(assembly, from, frame);
      idleWaiters.recheck();
    },
  };

  // Order matters: components are notified of a broken link in this order, and the senders must drop their
  // queues before the others react.
  const assembly = {
    self,
    handler,
    membership,
    members,
    placements,
    index,
    rows,
    stream,
    peerRows,
    tombstones,
    orphans,
    completeness,
    waiters,
    viewWaiters,
    watch,
    sender,
    stateSender,
    replicaSender,
    saver,
    recovery,
    copies,
    outgoingMoves,
    incomingMoves,
    conflicts,
    replicaOffers,
    rebalancer,
    drain,
    remainingWorkers,
    pendingRequests,
    starts,
    endings,
    coordinator,
    tombstoneQuery,
    registrar,
    failover,
    groupChanges,
    quorumSupervisor,
    supervisor,
    crashes,
    router,
    groups,
    streams,
    queries,
    view,
    idleWaiters,
    history,
    viewLog,
    nameSearch,
    lostNodes,
    host,
    isStored,
    isBackedUp,
    hasQuorumReplicas,
    quorumReplicas,
    store,
    storedWorkers,
    workerList,
    pendingReminders,
    dueReminders,
    expiry,
    isFirstLogRequest: (peer: NodeId): boolean => awaitingFirstLogRequest.delete(peer),
  };
  const linkListeners: readonly LinkListener[] = linkListenersOf(assembly);
  return assembly;
}
