// Mutations in moves, conflict resolution, and drains, which must preserve a worker's state and its calls
// (guarantees P1, P3, and P5).
import { HandoffStates } from '../../../lib/kernel/registration/handoff-states.js';
import { IncomingMoves } from '../../../lib/kernel/handoff/incoming-moves.js';
import { StateOffers } from '../../../lib/kernel/handoff/conflicts/state-offers.js';
import { Drain } from '../../../lib/kernel/handoff/drain.js';
import { FailedMoves } from '../../../lib/kernel/handoff/failed-moves.js';
import { LastCallers } from '../../../lib/kernel/handoff/last-callers.js';
import { OutgoingMoves } from '../../../lib/kernel/handoff/outgoing-moves.js';
import { PlacementRules } from '../../../lib/kernel/handoff/placement-rules.js';
import { Rebalancer } from '../../../lib/kernel/handoff/rebalancer.js';
import * as registryIndex from '../../../lib/kernel/registry/registry-index.js';
import { Row } from '../../../lib/kernel/registry/row.js';
import { WorkerHost } from '../../../lib/kernel/workers/worker-host.js';
import { StayHook } from '../../../lib/kernel/workers/stay-hook.js';
import type { DieReason } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { StoppedWorker } from '../../../lib/kernel/workers/state/activation.interface.js';
import {
  dependent,
  gentle,
  interrupted,
  keeping,
  movedTwice,
  rolling,
  seenEarly,
  split,
  unwilling,
} from './histories.js';
import { deferredStarts } from '../runs/deferred-starts.run.js';
import { replaceFunction, replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

const drainInOutage = {
  name: 'a drain during which no worker can start',
  run: (seed: number) => deferredStarts(seed, { durability: 'moves', event: 'nothing' }),
};

/** Makes a move's target activate the worker without waiting for the source's decision. */
export function activateWithoutDecision(): () => void {
  return replaceMethod<
    { activate(move: unknown, isCommitted: boolean): void },
    [{ phase: string }, number],
    void
  >(IncomingMoves, IncomingMoves.prototype['workerReady'], (moves, workerReady, move, deadline) => {
    workerReady(move, deadline);
    if (move.phase === 'prepared') moves.activate(move, false);
  });
}

export const handoffMutations: readonly Mutation[] = [
  {
    name: 'commits a move before the target is prepared',
    promise: /^P5/,
    history: interrupted,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<
        { commit(move: unknown): void; isOpen(move: unknown): boolean },
        [unknown, unknown],
        void
      >(OutgoingMoves, OutgoingMoves.prototype['prepare'], (moves, prepare, move, state) => {
        prepare(move, state);
        if (moves.isOpen(move)) moves.commit(move);
      }),
  },
  {
    name: 'gives its workers extra time to stop after the drain deadline',
    promise: /^P7/,
    history: unwilling,
    firstSeed: 2,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<Drain, [unknown, number], Promise<void>>(
        Drain,
        Drain.prototype['stopRemaining'],
        (_, endRest, replicas, end) => endRest(replicas, end + 1_000),
      ),
  },
  {
    name: 'activates an incoming worker before the source has released it',
    promise: /^P[15]/,
    history: interrupted,
    withinSeeds: 10,
    plant: activateWithoutDecision,
  },
  {
    name: 'resumes a worker that has moved away',
    promise: /^P1/,
    history: rolling,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<WorkerHost, [string, DieReason, boolean | undefined], StoppedWorker>(
        WorkerHost,
        WorkerHost.prototype['stop'],
        (host, end, name, reason, endsName) => {
          if (reason !== 'moved' && reason !== 'drained') return end(name, reason, endsName);
          host.resume(name);
          return { waiting: [], completion: Promise.resolve() };
        },
      ),
  },
  {
    name: "never requests the source's decision about a prepared worker",
    promise: /^P5/,
    history: interrupted,
    withinSeeds: 10,
    plant: () => replaceMethod(IncomingMoves, IncomingMoves.prototype['requestDecision'], () => undefined),
  },
  {
    name: 'keeps the old fencing token for a worker whose move was aborted',
    promise: /^P1/,
    history: interrupted,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<{ readonly parts: unknown }, [{ fence: number | undefined }, unknown], void>(
        OutgoingMoves,
        OutgoingMoves.prototype['abort'],
        (_, goOn, move, outcome) => {
          const { fence } = move;
          move.fence = undefined;
          goOn(move, outcome);
          move.fence = fence;
        },
      ),
  },
  {
    name: 'starts a worker whose move the source aborted before crashing',
    promise: /^P1/,
    history: movedTwice,
    withinSeeds: 3,
    plant: () => replaceMethod(IncomingMoves, IncomingMoves.prototype['isSuperseded'], () => false),
  },
  {
    name: "lists a prepared row before it has read the source's row",
    promise: /^whereis/,
    history: seenEarly,
    withinSeeds: 5,
    plant: () =>
      replaceGetter<Row, boolean>(
        Row,
        (self) => self['isListed'],
        ({ isRunningOrPrepared }) => isRunningOrPrepared,
      ),
  },
  {
    name: 'resolves a conflict by row arrival order instead of by fencing token',
    promise: /^P3/,
    history: split,
    withinSeeds: 10,
    plant() {
      const order = new WeakMap<Row, number>();
      let rows = 0;
      replaceMethod<registryIndex.RegistryIndex, [Row], void>(
        registryIndex.RegistryIndex,
        registryIndex.RegistryIndex.prototype['add'],
        (_, add, row) => {
          order.set(row, ++rows);
          add(row);
        },
      );
      replaceFunction<[Row, Row], boolean>(
        registryIndex,
        registryIndex.winsConflict,
        (_, a, b) => (order.get(a) ?? 0) > (order.get(b) ?? 0),
      );
    },
  },
  {
    name: 'drops the state of a worker that loses a conflict',
    promise: /^P3/,
    history: split,
    withinSeeds: 10,
    plant: () => replaceMethod(StateOffers, StateOffers.prototype['send'], () => Promise.resolve(true)),
  },
  {
    name: "leaves before its peers have read its workers' new locations and acknowledged its departure",
    promise: /^P5/,
    history: rolling,
    withinSeeds: 10,
    plant: () => replaceMethod(Drain, Drain.prototype['leaveGracefully'], () => Promise.resolve()),
  },
  {
    name: 'leaves as soon as its workers have moved, even though it is still receiving calls',
    promise: /^P5: a call failed/,
    history: rolling,
    firstSeed: 5,
    withinSeeds: 10,
    plant: () =>
      replaceGetter<LastCallers, boolean>(
        LastCallers,
        (self) => self['areExpected'],
        () => false,
      ),
  },
  {
    name: 'moves a worker without its state fields',
    promise: /^P5: ".*" counts/,
    history: keeping,
    withinSeeds: 3,
    plant: () => replaceMethod(WorkerHost, WorkerHost.prototype['packFields'], () => undefined),
  },
  {
    name: 'leaves a worker behind if its new owner fails to start it, even though other nodes could',
    promise: /^P5: ".*" was left behind/,
    history: keeping,
    withinSeeds: 3,
    plant() {
      replaceMethod<PlacementRules, [Row, string], string>(
        PlacementRules,
        PlacementRules.prototype['hostFor'],
        (_, __, ___, owner) => owner,
      );
      // A deferred start would take it to that owner anyway.
      replaceMethod(OutgoingMoves, OutgoingMoves.prototype['canDeferStart'], () => false);
    },
  },
  {
    name: 'never retries a failed move',
    promise: /misplaced/,
    history: dependent,
    withinSeeds: 10,
    plant: () => replaceMethod(FailedMoves, FailedMoves.prototype['backOff'], () => 1_000),
  },
  {
    name: 'skips the stay hook after a canceled move',
    promise: /^P5/,
    history: dependent,
    withinSeeds: 10,
    plant: () => replaceMethod(StayHook, StayHook.prototype['workerStays'], () => undefined),
  },
  {
    name: 'waits for every start until a drain has timed out',
    promise: /^P5/,
    history: drainInOutage,
    withinSeeds: 1,
    plant: () => replaceMethod(OutgoingMoves, OutgoingMoves.prototype['canDeferStart'], () => false),
  },
  {
    name: "forgets a deferred start's data after one attempt",
    promise: /^P5/,
    history: drainInOutage,
    withinSeeds: 1,
    plant: () =>
      replaceMethod<HandoffStates, [Row], void>(
        HandoffStates,
        HandoffStates.prototype['startFailed'],
        (states, _, row) => void states.take(row),
      ),
  },
  {
    name: "doesn't rebalance after a membership change",
    promise: /misplaced|belongs to/,
    history: gentle,
    withinSeeds: 3,
    plant: () => replaceMethod(Rebalancer, Rebalancer.prototype['scan'], () => undefined),
  },
];
