// Mutations in the wait that keeps a crash loop from losing replicated state (guarantee P9).
import { CrashWaits } from '../../../lib/kernel/durability/replicas/crash-waits.js';
import * as suspects from '../../../lib/kernel/workers/outbox/suspects.js';
import { crashing, crashingAmongMany } from './histories.js';
import { replaceFunction, replaceMethod, type Mutation } from './mutation.interface.js';

const LOST = /^P9: .* lost an acknowledged change/;

/** Replaces each wait. `waitAfter` returns the real wait for a number of crashes. */
function changeWait(change: (crashes: number, waitAfter: (crashes: number) => number) => number): void {
  replaceMethod<CrashWaits, Parameters<CrashWaits['waitMs']>, number>(
    CrashWaits,
    CrashWaits.prototype.waitMs,
    (_, waitMs, worker, type, crashes) => change(crashes, (count) => waitMs(worker, type, count)),
  );
}

export const crashWaitMutations: readonly Mutation[] = [
  {
    name: 'retries a crashing reminder without waiting for replicas',
    promise: LOST,
    history: crashing('reminder'),
    withinSeeds: 4,
    plant: () => changeWait(() => 0),
  },
  {
    name: 'retries a crashing task without waiting for replicas',
    promise: LOST,
    history: crashing('task'),
    withinSeeds: 4,
    plant: () => changeWait(() => 0),
  },
  {
    name: 'retries a crashing outbox message without waiting for replicas',
    promise: LOST,
    history: crashing('message'),
    withinSeeds: 4,
    plant: () => replaceFunction(suspects, suspects.mustWait, () => false),
  },
  {
    name: "doesn't wait for replicas after the first crash",
    promise: LOST,
    history: crashingAmongMany,
    withinSeeds: 2,
    plant: () => changeWait((crashes, waitAfter) => (crashes === 1 ? 0 : waitAfter(crashes))),
  },
  {
    name: "doesn't wait for a replacement node after the second crash",
    promise: LOST,
    history: crashing('task'),
    withinSeeds: 4,
    plant: () => changeWait((_, waitAfter) => waitAfter(1)),
  },
];
