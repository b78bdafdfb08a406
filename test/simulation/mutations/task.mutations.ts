// Mutations in tasks, at least one for each part of guarantee P14.
import * as failures from '../../../lib/kernel/workers/tasks/task-failure.js';
import { StepGate } from '../../../lib/kernel/workers/handlers/step-gate.js';
import * as forms from '../../../lib/kernel/workers/tasks/journal-forms.js';
import { LongJournal } from '../../../lib/kernel/workers/tasks/journal.js';
import type { TaskRun } from '../../../lib/kernel/workers/tasks/task-run.js';
import { TaskTurn } from '../../../lib/kernel/workers/tasks/task-turn.js';
import { Tasks } from '../../../lib/kernel/workers/tasks/tasks.js';
import * as merge from '../../../lib/kernel/workers/tasks/task-merge.js';
import {
  changed,
  type JournalEntry,
  lengthOf,
  type SavedTask,
} from '../../../lib/kernel/workers/tasks/saved-task.js';
import { GRACEFUL, tasks } from '../runs/tasks.run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceFunction, replaceMethod } from './mutation.interface.js';

const crashes: SimulatedHistory = {
  name: 'tasks and a crash',
  run: (seed) => tasks(seed, 'replicas', ['crash']),
};
const pauses: SimulatedHistory = {
  name: 'tasks, a hook that merges outdated states, and pauses',
  run: (seed) => tasks(seed, 'a hook that merges outdated states'),
};

/** Makes each activation lose the last entry of a journal if it's of this kind. */
function forgetLast(kind: JournalEntry['kind']): void {
  replaceMethod<Tasks, [SavedTask], SavedTask>(Tasks, Tasks.prototype['adopt'], (_, adopt, found) => {
    const { steps } = found.data;
    return adopt(
      steps.at(-1)?.kind === kind ? changed(found, { steps: steps.slice(0, -1), waiting: null }) : found,
    );
  });
}

export const taskMutations: readonly Mutation[] = [
  {
    name: 'starts a step before the last result is saved',
    promise: /^P14\.1: .* unsaved result/,
    history: crashes,
    firstSeed: 12,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<TaskTurn, [TaskRun, SavedTask, (() => void)?], void>(
        TaskTurn,
        TaskTurn.prototype['save'],
        (_, save, run, task, next) => {
          save(run, task, next);
          run.confirm(lengthOf(task));
        },
      ),
  },
  {
    name: "loses a step's saved result",
    promise: /^P14\.2: .* ran after its task had continued/,
    history: crashes,
    firstSeed: 16,
    withinSeeds: 20,
    plant: () => forgetLast('step'),
  },
  {
    name: "gives a task's steps new keys in each activation",
    promise: /^P14\.2: .* got another key/,
    history: crashes,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<Tasks, [SavedTask], SavedTask>(Tasks, Tasks.prototype['adopt'], (_, adopt, found) =>
        adopt(changed(found, { id: `${found.data.id}+` })),
      ),
  },
  {
    name: "saves an update's changes without its journal entry",
    promise: /^P14\.3: .* applied twice/,
    history: crashes,
    withinSeeds: 5,
    plant: () => forgetLast('update'),
  },
  {
    name: "keeps a paused activation's tasks, although its rival has finished them",
    promise: /^P14\.3: .* applied twice/,
    history: pauses,
    withinSeeds: 5,
    plant: () =>
      replaceFunction(merge, merge.mergedTasks, (original, own, other) => original(own, other, false)),
  },
  {
    name: "takes over a rival's tasks without the entries of their journals",
    promise: /^P14\.1: .* didn't end/,
    history: pauses,
    withinSeeds: 10,
    plant: () => replaceFunction(forms, forms.finderIn, () => () => undefined),
  },
  {
    name: 'loads a long journal without its last entry',
    promise: /^P14\.[23]: /,
    history: { name: 'tasks, a store, and crashes', run: (seed) => tasks(seed, 'a store', ['crashAll']) },
    withinSeeds: 5,
    plant: () =>
      replaceFunction(forms, forms.withJournals, (original, reminders, find) =>
        original(reminders, find).map((one) => {
          const long = forms.longJournalOf(one);
          return long
            ? changed(one as SavedTask, { long: LongJournal.of(long.slice(0, long.length - 1)) })
            : one;
        }),
      ),
  },
  {
    name: "lets a canceled task's step change the state",
    promise: /^P14\.4: .* canceled task changed the state/,
    history: crashes,
    withinSeeds: 5,
    plant: () =>
      // A canceled task's run goes unnoticed until it needs its journal.
      replaceMethod<Tasks, [TaskRun], SavedTask | undefined>(
        Tasks,
        Tasks.prototype['taskOf'],
        (_, taskOf, run) =>
          taskOf(run) ?? (run.operations('active')[0]?.name === 'stream' ? run.task : undefined),
      ),
  },
  {
    name: 'moves a worker without waiting for its steps',
    promise: /^P14\.5: /,
    history: { name: 'tasks and graceful moves', run: (seed) => tasks(seed, 'replicas', GRACEFUL) },
    withinSeeds: 2,
    plant: () => replaceMethod(StepGate, StepGate.prototype.enter, () => true),
  },
  {
    name: 'forgets that a stuck step has run',
    promise: /^P14\.6: /,
    history: crashes,
    withinSeeds: 2,
    plant: () =>
      replaceFunction(failures, failures.afterFailure, (original, owner, task, failure, now) =>
        original(owner, task, { ...failure, hasRun: false }, now),
      ),
  },
];
