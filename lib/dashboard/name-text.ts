// Describes where a worker runs and why, both as a short label for lists and as sentences for its detail
// page.
import { isRelayName } from '../common/entries/index.js';
import type { PlacementExplanation } from '../kernel/monitoring/placement-explanation.interface.js';
import type { RegistryRow } from '../kernel/assembly/registry-row.interface.js';
import { node, sentenceOf, withNodes } from './sentences.js';
import type { SwarmPicture } from './swarm-picture.js';
import type { NameHit, NameView, ReminderView, Sentence } from './swarm-view.interface.js';
import { nodeName } from './text/words.js';
import { taskDetailsOf } from '../kernel/monitoring/task-details.js';
import type { SavedReminder } from '../stores/index.js';
import { summariesOf } from '../kernel/workers/tasks/task-summary.js';
import { visibleGroups } from '../protocol/hidden-group.js';

const SHOWN_REMINDERS = 20;

/** The placement of a worker that is registered on a node. */
export type KnownName = PlacementExplanation & { readonly type: string; readonly node: string };

export function isKnown(explanation: PlacementExplanation): explanation is KnownName {
  return explanation.type !== undefined && explanation.node !== undefined;
}

/**
 * Returns why a worker is paused, or `undefined` if it isn't. `registerLocal` objects need no quorum, so they
 * never pause.
 */
export function whyPaused({ node: at, type, pinned }: KnownName, picture: SwarmPicture): string | undefined {
  return pinned ? undefined : picture.whyPaused(at, type);
}

export function hitOf(name: KnownName, picture: SwarmPicture): NameHit {
  const { type, node: at, status: rowStatus } = name;
  const isRunning = rowStatus === 'running' || rowStatus === 'arriving';
  const isPaused = whyPaused(name, picture) !== undefined;
  const status = isPaused ? 'paused' : isRunning ? 'running' : 'waiting';
  const where = picture.isUnreachable(at, type)
    ? `${isPaused ? 'on unreachable node' : 'waiting for the confirmed stop of'} ${nodeName(at)}`
    : whereOf(name, status);
  return { name: name.name, type, node: at, status, where };
}

export function sleepingHit({ name, type }: Pick<NameHit, 'name' | 'type'>): NameHit {
  return { name, type, node: null, status: 'asleep', where: 'asleep in the store' };
}

/** Returns the details of a sleeping worker, which exists only in the store. */
export function sleepingName(
  { name, type, groups, fence }: RegistryRow,
  owner: string | undefined,
  reminders: readonly ReminderView[],
  saved: readonly SavedReminder[],
): NameView {
  const tasks = summariesOf(saved);
  return {
    ...sleepingHit({ name, type }),
    groups: visibleGroups(groups),
    fence,
    answer: owner === undefined ? ['Asleep'] : ['Asleep. It will wake on ', node(owner)],
    why: ['The next message, reminder, or task wakes this worker and restores its state.'],
    runsSince: null,
    waitingMessages: 0,
    state: { bytes: null, keptIn: 'store', savedAt: null },
    history: [],
    reminders: reminders.slice(0, SHOWN_REMINDERS),
    reminderCount: reminders.length,
    tasks: taskDetailsOf(tasks, saved),
    taskCount: tasks.length,
    relayCount: tasks.filter(({ task }) => isRelayName(task)).length,
    mayRunOn: owner === undefined ? [] : [{ node: owner, what: 'owner' }],
    moreNodes: 0,
  };
}

/** Returns the details of a sleeping worker that has failed to wake. */
export function withWakeFailure(view: NameView, reason: string): NameView {
  return {
    ...view,
    wakeFailure: reason,
    where: 'asleep in the store, and cannot start',
    answer: ['Asleep, and cannot start'],
    why: [`A reminder or task is overdue: ${sentenceOf(reason)}`],
  };
}

function whereOf(
  { status: rowStatus, node: at, owner, pinned }: KnownName,
  status: NameHit['status'],
): string {
  const here = nodeName(at);
  const next = owner === undefined ? undefined : nodeName(owner);
  if (status === 'paused') return `paused on ${here}: no quorum`;
  if (rowStatus === 'orphaned')
    return `waiting: ${here} is down${next === undefined ? '' : `, will restart on ${next}`}`;
  if (rowStatus === 'parked') return `waiting to restart on ${here}`;
  if (status === 'waiting') return `starting on ${here}`;
  if (pinned) return `pinned to ${here}`;
  if (owner === at) return `on ${here} (owner)`;
  return next === undefined ? `on ${here}` : `on ${here}, assigned to ${next}`;
}

/** Returns sentences that say where a worker runs and why. */
export function explain(name: KnownName, picture: SwarmPicture): Pick<NameView, 'answer' | 'why'> {
  const { node: at, type, owner, reason, pinned, status: rowStatus } = name;
  const pause = whyPaused(name, picture);
  const isUnreachable = picture.isUnreachable(at, type);
  if (pause !== undefined) {
    const mayRun: Sentence = isUnreachable ? [node(at), ' is unreachable and may still be running it. '] : [];
    const effect =
      'The worker is paused to prevent duplicate activations. Calls to it fail until the quorum is restored.';
    return {
      answer: [isUnreachable ? 'Unreachable, last seen on ' : 'Paused on ', node(at)],
      why: [...mayRun, `${sentenceOf(pause)} ${effect}`],
    };
  }
  const ids = picture.nodes.map(({ id }) => id);
  const why = withNodes(reason.split('; ').map(sentenceOf).join(' '), ids);
  if (isUnreachable) return { answer: ['Waiting until ', node(at), ' is confirmed stopped'], why };
  const { status } = hitOf(name, picture);
  if (status === 'waiting') {
    const next = rowStatus === 'orphaned' ? (owner ?? at) : at;
    return { answer: ['Waiting to start on ', node(next)], why };
  }
  if (pinned) return { answer: ['Runs on ', node(at), ' and is pinned there'], why };
  const isHome = owner === at || owner === undefined;
  const home: Sentence = isHome ? [', its owner'] : [', but is assigned to ', node(owner)];
  return { answer: ['Runs on ', node(at), ...home], why };
}
