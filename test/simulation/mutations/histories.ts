// The scenarios in which mutations are tested. Each depends only on its seed, and keeps all guarantees when
// no mutation is applied.
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { PeerRows } from '../../../lib/kernel/registry/peer-rows.js';
import { gentlePlansOf } from '../model/gentle-history.js';
import * as models from '../model/models.js';
import { planOf, type Model, withoutStateLoad } from '../model/promises.js';
import { forgetfulQuorum } from '../runs/forgetful-voters.run.js';
import { secondAttempts } from '../runs/aborted-moves.run.js';
import { casts } from '../runs/casts.run.js';
import { crashLoop } from '../runs/crash-waits.run.js';
import { claims } from '../runs/contended-registrations.run.js';
import { durableStates } from '../runs/replicated-state.run.js';
import { clocksThatDiffer } from '../runs/clock-drift.run.js';
import { deploys } from '../runs/rolling-deploys.run.js';
import { minorityRow } from '../runs/minority-rows.run.js';
import { endsOfFew } from '../runs/minority-unregistration.run.js';
import { shortCuts } from '../runs/short-partitions.run.js';
import { stateFields } from '../runs/state-field-handoff.run.js';
import { floods } from '../runs/full-mailboxes.run.js';
import { hiddenNode } from '../runs/undialable-node.run.js';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { startNotebook } from '../harness/notebook.js';
import { replicaNodeChange, type ReplicaChange } from '../runs/replica-changes.run.js';
import { splitBrain } from '../runs/split-brain.run.js';
import { lateHandlers } from '../runs/late-replies.run.js';
import { interruptedMoves } from '../runs/interrupted-moves.run.js';
import { unwillingWorkers } from '../runs/shutdown-deadline.run.js';
import { lookups } from '../runs/lookups.run.js';
import { replaceMethod } from './mutation.interface.js';
import { slowJoin } from '../runs/slow-join.run.js';
import { brokenLinks } from '../runs/message-order.run.js';
import type { Outcome } from '../runs/outcome.js';
import { poison } from '../runs/poison-workers.run.js';
import { queries } from '../runs/node-queries.run.js';
import { sessions } from '../runs/reconnecting-clients.run.js';
import { quitters } from '../runs/self-stopping-workers.run.js';
import { sightings } from '../runs/early-target-rows.run.js';
import { strangers } from '../runs/unacquainted-nodes.run.js';
import { movesUnderWay } from '../runs/order-across-moves.run.js';
import { zoneLoss, type ZonePrelude } from '../runs/zone-loss.run.js';
import type { Kind as WorkKind } from '../harness/crashing-work.js';
import { storedStates } from '../harness/stored-history.js';

export interface SimulatedHistory {
  /** Describes the scenario, as a phrase that can follow "under". */
  readonly name: string;
  run(seed: number): Promise<Outcome>;
}

/** Starts, crashes, drains, broken links, and short partitions with `ring()`. */
export const gentle: SimulatedHistory = {
  name: 'starts, crashes, drains and broken links',
  run: (seed) => played(models.gentle, seed),
};

/** Like `gentle`, with so few names that most operations contend with each other. */
export const crowded: SimulatedHistory = {
  name: 'starts, crashes and drains, and few names',
  run: (seed) => played(models.crowded, seed),
};

/** Like `gentle`, with a mix of node options and worker types. */
export const mixed: SimulatedHistory = {
  name: 'starts, crashes and drains of nodes with different options',
  run: (seed) => played(models.mixed, seed),
};

/** Like `gentle`, with replicated workers that often call `fail()`. */
export const failingReplicated: SimulatedHistory = {
  name: 'failures of replicated workers',
  run(seed) {
    const plans = gentlePlansOf([3], [60], { call: 260, 'call one that fails': 60 });
    return played({ ...models.durable, plans }, seed);
  },
};

/** A rolling deploy of workers with state fields, in which one node can't unpack the fields. */
export const keeping: SimulatedHistory = {
  name: 'a deploy of workers with state fields',
  run: stateFields,
};

/** Nodes crash right after their replicated workers have replied. */
export const dying: SimulatedHistory = {
  name: 'crashes right after a reply',
  run: (seed) => durableStates(seed, ['dieAfterReply']),
};

/** Nodes crash right after replicated workers have moved to them. */
export const dyingTargets: SimulatedHistory = {
  name: 'crashes of move targets',
  run: (seed) => durableStates(seed, ['dieWhenWorkersArrive']),
};

/** Like `dyingTargets`, but the workers come from a leaving node, which isn't a preferred replica node. */
export const dyingHeirs: SimulatedHistory = {
  name: 'crashes of move targets during a drain',
  run: (seed) => durableStates(seed, ['leaveAndLoseTheHeir']),
};

/** Nodes crash while their workers' state is being copied to new replica nodes. */
export const unsavedReplacement: SimulatedHistory = {
  name: "a host's crash before a replica node in a new zone has the state",
  async run() {
    const { swarm, links, host, call } = await startNotebook(
      { isReplicated: true },
      { nodesAt: () => ({ zone: 'first' }) },
    );
    links.lose = ({ kind }) => kind === FrameKind.SaveStates;
    await swarm.settle(swarm.boot(7003, { zone: 'second' }).started);
    await swarm.advance(2_000);
    swarm.crash(host);
    links.lose = () => false;
    await swarm.advance(10_000);
    const notes = await call('read');
    return {
      violations: String(notes) === 'first' ? [] : ['P9: at the end, the note is gone'],
      story: swarm.story,
    };
  },
};

/** Returns a scenario in which many idle workers get new replica nodes, and then a node crashes. */
export function replicasAfter(change: ReplicaChange): SimulatedHistory {
  return {
    name: `a crash after replica nodes changed: ${change}`,
    run: (seed) => replicaNodeChange(seed, change),
  };
}

/** Returns a scenario in which all nodes of a zone crash at once. */
export function zoneLossAfter(prelude: ZonePrelude): SimulatedHistory {
  return { name: `the loss of a zone after: ${prelude}`, run: (seed) => zoneLoss(seed, prelude) };
}

/** Nodes crash while partitioned from the targets of their moves. */
export const undecidedMoves: SimulatedHistory = {
  name: 'crashes during undecided moves',
  run: (seed) => durableStates(seed, ['dieCutOffFromTheTarget']),
};

/** Nodes join, leave, and crash (one at a time or all at once), and their database has outages. */
export const stored: SimulatedHistory = {
  name: 'stored state with database outages',
  run: (seed) => storedStates(seed, ['die', 'dieTogether', 'loseDatabase', 'leave', 'join']),
};

/** Nodes join and leave while workers go to sleep between messages. */
export const sleeping: SimulatedHistory = {
  name: 'workers that go to sleep',
  run: (seed) => storedStates(2 * seed, ['leave', 'join']),
};

/** The rows of running workers disappear from the database. Uses odd seeds, so that workers don't sleep. */
export const lostRows: SimulatedHistory = {
  name: 'rows that disappear from the database',
  run: (seed) => storedStates(2 * seed - 1, ['loseRows'], undefined, 1),
};

/** All nodes shut down gracefully under load. */
export const lastNode: SimulatedHistory = {
  name: 'graceful shutdowns of the last node',
  run: (seed) => storedStates(seed, ['stopAll'], undefined, 2),
};

/** Both sides of a partition share a database, and names are unregistered and registered again. */
export const storedInParts: SimulatedHistory = {
  name: 'stored state during partitions',
  run: (seed) => storedStates(seed, ['part', 'registerAgain']),
};

/** Stored workers move to a node that is then immediately partitioned. */
export const storedMoves: SimulatedHistory = {
  name: 'stored workers that move to partitioned nodes',
  run: (seed) => storedStates(seed, ['cutOffTargets'], undefined, 1),
};

/** Like `gentle`, with workers that can't start during database outages. */
export const dependent: SimulatedHistory = {
  name: 'starts, crashes and drains while a database is unavailable',
  run: (seed) => played(models.outages, seed),
};

/** Like `gentle`, but links silently drop one in five log batches. Only P6 and P7 are guaranteed then. */
export const gentleWithLostBatches: SimulatedHistory = {
  name: 'starts, crashes, drains and lost log batches',
  run: (seed) => played(models.lossy, seed),
};

/**
 * Like `gentle`, but registry replicas silently skip some log entries, as if because of a bug or a flipped
 * bit.
 */
export const gentleWithFlawedReplicas: SimulatedHistory = {
  name: 'starts, crashes, drains and replicas that skip log entries',
  async run(seed) {
    const random = seededRandom(seed);
    const restore = replaceMethod<PeerRows, [unknown, unknown], void>(
      PeerRows,
      PeerRows.prototype['apply'],
      (_, apply, replica, op) => {
        if (random() >= 0.05) apply(replica, op);
      },
    );
    try {
      const { violations, story } = await played(models.gentle, seed);
      return { violations: violations.filter((violation) => /^P[67]/.test(violation)), story };
    } finally {
      restore();
    }
  },
};

/**
 * Partitions, pauses, crashes, and drains, with workers that have a quorum (`Once`) and workers that don't.
 */
export const rough: SimulatedHistory = {
  name: 'partitions, pauses, crashes and drains',
  run: (seed) => played(withoutStateLoad(models.rough), seed),
};

/** Like `rough`, with workers that have state fields. */
export const roughWithState: SimulatedHistory = {
  name: 'partitions, pauses and crashes of workers with state fields',
  run: (seed) => played(models.rough, seed),
};

/** Several nodes register the same name at once, or just as its host crashes. */
export const contended: SimulatedHistory = {
  name: 'concurrent registrations of a name',
  run: claims,
};

/** Names are registered while a node is slow to join. */
export const slowlyJoined: SimulatedHistory = {
  name: 'a slow join',
  run: slowJoin,
};

/** A joining node can reach the others, but they can't reach it. */
export const unreachable: SimulatedHistory = {
  name: 'a joining node that cannot be reached',
  run: hiddenNode,
};

/** A node shuts down while its workers hang or refuse to move. */
export const unwilling: SimulatedHistory = {
  name: 'a drain with hanging workers',
  run: unwillingWorkers,
};

/** Calls are in flight while a node is partitioned too briefly for a suspicion. */
export const shortlyCut: SimulatedHistory = {
  name: 'partitions too short for a suspicion',
  run: shortCuts,
};

/** Nodes join and leave one at a time under constant load. */
export const rolling: SimulatedHistory = {
  name: 'nodes that join and leave under load',
  run: deploys,
};

/** Nodes join under load, and links break in the middle of handoffs. */
export const interrupted: SimulatedHistory = {
  name: 'links that break in the middle of handoffs',
  run: interruptedMoves,
};

/**
 * A move is aborted and the worker moves elsewhere. Its source then crashes before the first target learns of
 * the abort.
 */
export const movedTwice: SimulatedHistory = {
  name: 'an aborted move, another move, and a crash',
  run: secondAttempts,
};

/** Nodes send many messages to a few workers while links break. */
export const crossing: SimulatedHistory = {
  name: 'many messages to few workers over breaking links',
  run: brokenLinks,
};

/** Nodes send many messages to a few workers while those workers move. */
export const travelling: SimulatedHistory = {
  name: 'many messages to few workers that move',
  run: movesUnderWay,
};

/** A few workers receive more messages than they can handle. */
export const flooded: SimulatedHistory = {
  name: 'more messages than the workers can handle',
  run: floods,
};

/** Nodes query each other while links break and processes pause. */
export const asked: SimulatedHistory = {
  name: 'queries while links break',
  run: queries,
};

/** Casts are sent while names and nodes come and go. */
export const unanswered: SimulatedHistory = {
  name: 'casts while names and nodes come and go',
  run: casts,
};

/** Pinned objects take over names from other nodes, which clean up late. */
export const reconnecting: SimulatedHistory = {
  name: 'clients that reconnect to other nodes',
  run: sessions,
};

/** Workers stop themselves, and their names are immediately registered again. */
export const quitting: SimulatedHistory = {
  name: 'workers that stop themselves',
  run: quitters,
};

/** The cluster splits in half, runs every name twice, and merges again. */
export const split: SimulatedHistory = {
  name: 'a partition that heals',
  run: splitBrain,
};

/** Two of three nodes restart with no memory while the third is partitioned. */
export const forgetful: SimulatedHistory = {
  name: 'a quorum that has lost its memory',
  run: forgetfulQuorum,
};

/** A node with the slowest allowed clock is partitioned from nodes with the fastest allowed clocks. */
export const drifting: SimulatedHistory = {
  name: 'a slow clock partitioned from fast clocks',
  run: clocksThatDiffer,
};

/** Handlers on a partitioned node finish after their workers have failed over. */
export const overtaken: SimulatedHistory = {
  name: 'handlers that finish after a failover',
  run: lateHandlers,
};

/** Names with a quorum are unregistered while their host is partitioned from the other voters. */
export const endedApart: SimulatedHistory = {
  name: 'unregistrations that only a minority of voters know about',
  run: endsOfFew,
};

/** A partitioned node registers a name while it still has its lease, and the majority registers it again. */
export const registeredApart: SimulatedHistory = {
  name: 'a registration that only its host knows about',
  run: (seed) => minorityRow(seed, 'a host registers a name just after it was partitioned'),
};

/** Only a third node can tell a worker's former host that the name was unregistered. */
export const endedUnseen: SimulatedHistory = {
  name: 'an unregistration that a former host misses',
  run: (seed) => minorityRow(seed, "a former host can't reach the node that unregisters its name"),
};

/** A node reads the row of a move's target before it reads the source's row. */
export const seenEarly: SimulatedHistory = {
  name: 'a prepared row that is read before its predecessor',
  run: sightings,
};

/** All nodes keep locating names while nodes crash, join, and leave. */
export const located: SimulatedHistory = {
  name: 'lookups during crashes, joins, and drains',
  run: lookups,
};

/** Two nodes that don't know each other are linked to the same voter. */
export const unacquainted: SimulatedHistory = {
  name: 'two strangers that share a voter',
  run: strangers,
};

/** Workers crash the processes that host them. */
export const poisoned: SimulatedHistory = {
  name: 'workers that crash their processes',
  run: poison,
};

/** Returns a scenario in which a reminder, a task, or an outbox message crashes every node that runs it. */
export function crashing(kind: WorkKind): SimulatedHistory {
  return { name: `a ${kind} that crashes its nodes`, run: (seed) => crashLoop(seed, kind) };
}

/** Like `crashing`, with so many workers that an immediate second crash would interrupt their replication. */
export const crashingAmongMany: SimulatedHistory = {
  name: 'a task that crashes nodes with many workers',
  run: (seed) => crashLoop(seed, 'task', 1_000),
};

/** Runs a model with a seed. If a mutation makes the run throw, that counts as a violation. */
async function played<Kind extends string>(model: Model<Kind>, seed: number): Promise<Outcome> {
  try {
    return await model.play(planOf(model, seed));
  } catch (error) {
    return { violations: [`the history ended early: ${String(error)}`], story: [] };
  }
}
