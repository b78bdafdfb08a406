// Tests the runs in `../runs` that no other scenario covers.
import { describe, it } from 'vitest';
import { secondAttempts } from '../runs/aborted-moves.run.js';
import { casts } from '../runs/casts.run.js';
import { clocksThatDiffer } from '../runs/clock-drift.run.js';
import { claims } from '../runs/contended-registrations.run.js';
import { sightings } from '../runs/early-target-rows.run.js';
import { forgetfulQuorum } from '../runs/forgetful-voters.run.js';
import { floods } from '../runs/full-mailboxes.run.js';
import { interruptedMoves } from '../runs/interrupted-moves.run.js';
import { lateHandlers } from '../runs/late-replies.run.js';
import { brokenLinks } from '../runs/message-order.run.js';
import { minorityRow } from '../runs/minority-rows.run.js';
import { endsOfFew } from '../runs/minority-unregistration.run.js';
import { queries } from '../runs/node-queries.run.js';
import { movesUnderWay } from '../runs/order-across-moves.run.js';
import type { Outcome } from '../runs/outcome.js';
import { sessions } from '../runs/reconnecting-clients.run.js';
import { repeatedKeys } from '../runs/repeated-keys.run.js';
import { replicaNodeChange } from '../runs/replica-changes.run.js';
import { interruptedReplacement } from '../runs/replica-replacement.run.js';
import { durableStates } from '../runs/replicated-state.run.js';
import { deploys } from '../runs/rolling-deploys.run.js';
import { quitters } from '../runs/self-stopping-workers.run.js';
import { shortCuts } from '../runs/short-partitions.run.js';
import { unwillingWorkers } from '../runs/shutdown-deadline.run.js';
import { slowJoin } from '../runs/slow-join.run.js';
import { splitBrain } from '../runs/split-brain.run.js';
import { stateFields } from '../runs/state-field-handoff.run.js';
import { strangers } from '../runs/unacquainted-nodes.run.js';
import { joinBesidePausedWriter } from '../runs/unfit-nodes.run.js';
import { expectClean } from './expect-clean.js';

/** Even half of them include an even and an odd seed, for which some runs have different setups. */
const SEEDS = 4;

const RUNS: Record<string, Record<string, (seed: number) => Promise<Outcome>>> = {
  registration: {
    'grants a contended name to one node': claims,
    'keeps one activation of a name whose client reconnects to other nodes': sessions,
    'frees the name of a worker that stops itself': quitters,
    'registers and calls workers during a slow join': slowJoin,
    'merges the states of both sides when a partition heals': splitBrain,
  },
  'a quorum': {
    'waits out the lease of a node with a slow clock': clocksThatDiffer,
    'runs no worker twice after most voters have restarted': forgetfulQuorum,
    'grants a lease to only one of two nodes that share a voter': strangers,
    'rejects the reply of a handler that finishes after a failover': lateHandlers,
    'ignores non-voters when it unregisters a worker': endsOfFew,
    'rejects a registration that only its host knows about': (seed) =>
      minorityRow(seed, 'a host registers a name just after it was partitioned'),
    'stops a former host that has missed an unregistration': (seed) =>
      minorityRow(seed, "a former host can't reach the node that unregisters its name"),
  },
  'a move': {
    'fails no call in a rolling deploy': deploys,
    "keeps state fields that one node can't unpack": stateFields,
    'survives broken links': interruptedMoves,
    'starts the worker once if its source crashes after a second attempt': secondAttempts,
    "never shows the worker on an aborted move's target": sightings,
    "doesn't delay a shutdown beyond its deadline": unwillingWorkers,
  },
  messaging: {
    'keeps the order across broken links': brokenLinks,
    'keeps the order across moves': movesUnderWay,
    'fails no call in a short partition': shortCuts,
    'handles each cast or reports it as dropped': casts,
    'bounds the mailboxes of overloaded workers': floods,
    'finishes each query by its deadline': queries,
    'applies a repeated idempotency key once': repeatedKeys,
  },
  'replicated state': {
    'survives a crash right after a reply': (seed) => durableStates(seed, ['dieAfterReply']),
    "survives the crash of a move's target": (seed) => durableStates(seed, ['dieWhenWorkersArrive']),
    "survives the crash of a move's target during a drain": (seed) =>
      durableStates(seed, ['leaveAndLoseTheHeir']),
    "survives the crash of an undecided move's source": (seed) =>
      durableStates(seed, ['dieCutOffFromTheTarget']),
    'survives a crash before a new replica node has it': interruptedReplacement,
    'survives a crash after a partition has healed and a zone has joined': (seed) =>
      replicaNodeChange(seed, 'healAndAddZone'),
  },
  'a joining node': {
    "doesn't start alone while the roster's writer is paused": joinBesidePausedWriter,
  },
};

describe.each(Object.entries(RUNS))('%s', (_subject, runs) => {
  it.each(Object.entries(runs))('%s', (_title, run) => expectClean(SEEDS, run));
});
