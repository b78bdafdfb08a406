// Mutations in the casts and publishes that wait for a save (guarantee P9).
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import { HeldCast, type SendCast } from '../../../lib/kernel/workers/revisions/held-cast.js';
import { announcedChanges, ENDINGS, type Interruption, SAVERS } from '../runs/announced-changes.run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceMethod } from './mutation.interface.js';

const ANNOUNCED = /^P9: a cast announced/;

function interrupted(saver: Interruption['saver'], ending: Interruption['ending']): SimulatedHistory {
  return {
    name: `${ending} while saves to ${saver} are blocked`,
    run: (seed) => announcedChanges(seed, { saver, ending, blocksSaves: true }),
  };
}

export const castMutations: readonly Mutation[] = [
  ...SAVERS.flatMap((saver) =>
    ENDINGS.map((ending): Mutation => ({
      name: `sends the casts that wait for ${saver} after ${ending}`,
      promise: ANNOUNCED,
      history: interrupted(saver, ending),
      withinSeeds: 1,
      plant: () =>
        replaceMethod<HeldCast, [], void>(HeldCast, HeldCast.prototype.fail, (cast) => cast.send()),
    })),
  ),
  {
    name: 'lets the die hook cast unsaved changes',
    promise: ANNOUNCED,
    history: interrupted('a store', 'fail()'),
    withinSeeds: 1,
    plant: () =>
      replaceMethod<DurableState, [SendCast], void>(
        DurableState,
        DurableState.prototype.sendWhenSaved,
        (state, sendWhenSaved, send) => (state['mayCastAfterClose'] ? send() : sendWhenSaved(send)),
      ),
  },
  {
    name: "doesn't report the casts that it drops",
    promise: /^P9: of \d+ casts/,
    history: interrupted('a store', 'fail()'),
    withinSeeds: 1,
    plant: () => replaceMethod(HeldCast, HeldCast.prototype.fail, () => undefined),
  },
];
