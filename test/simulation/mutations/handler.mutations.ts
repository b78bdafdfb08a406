// Mutations that let a revision include half of a handler's changes, or those of a failed reminder attempt
// (guarantee P9).
import { WorkerState } from '../../../lib/kernel/workers/state/worker-state.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import { FieldSerializer } from '../../../lib/kernel/workers/fields/field-serializer.js';
import type { Message } from '../../../lib/kernel/workers/mailbox/message.js';
import { dying, stored } from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

export const handlerMutations: readonly Mutation[] = [
  {
    name: 'captures the state at the end of the tick, even though the next handler has started',
    promise: /^P9: .* half of a handler/,
    history: dying,
    withinSeeds: 20,
    plant() {
      replaceGetter(
        WorkerState,
        (self) => self['isMidHandler'],
        () => false,
      );
      replaceMethod<Activation, [Message, number], unknown>(
        Activation,
        Activation.prototype['handle'],
        (self, handle, message, now) => {
          self.hosted.isSynchronous.set(message.pattern, true);
          return handle(message, now);
        },
      );
    },
  },
  {
    name: 'keeps the changes of a reminder that threw',
    promise: /^P9: .* counted a message twice/,
    history: stored,
    withinSeeds: 5,
    plant: () => replaceMethod(FieldSerializer, FieldSerializer.prototype['restoreSnapshot'], () => []),
  },
];
