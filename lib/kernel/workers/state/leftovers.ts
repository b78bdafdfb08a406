// Keeps the code that a failed handler has left running from changing the state, while it may still read it. That code gets
// a copy of each plain field that it uses. If it has changed one, the instance is discarded, because the same code may
// also have changed an index. See also revoked-code.ts.
import { attempt as ifPossible } from '../../../common/errors/attempt.js';
import type { StateField } from '../api/worker-definition.interface.js';
import { unmarkedChangeSince, unmarkedFieldsOf } from '../fields/unmarked-fields.js';
import { type CallScope, scopeStorage } from '../handlers/call-scope.js';
import { canGuardStateFields, guardStateFields } from './guarded-fields.js';
import type { StateHolders } from './state-part.interface.js';

/** See `RevertibleState.watchLeftovers`. */
export function watchLeftovers({ owner, serializer }: StateHolders, scope: CallScope): void {
  const { current, hosted } = owner;
  scope.failedIn = current;
  if (current.phase !== 'live' || current.hasHadFailure || !hosted.isAtomic) return;
  current.hasHadFailure = true;
  if (current.object && canGuardStateFields(owner, current.object))
    serializer.instance = guardStateFields(owner, current.object);
}

/** Returns the calling code's copy of a plain field, which is checked once that code has yielded. */
export function copyForLeftover({ owner, serializer }: StateHolders, field: StateField): unknown {
  const { current, hosted } = owner;
  const copies = (current.fieldCopies ??= new Map());
  if (copies.has(field)) return copies.get(field);
  // A running handler may have left the field in a form that can't be copied.
  const made = current.object && ifPossible(() => serializer.copyOf(field));
  if (!made) {
    owner.fields!.leftoverActs();
    return Reflect.get(serializer.instance, field.key);
  }
  const unmarked = unmarkedFieldsOf(hosted, current);
  // An unmarked field that keeps a part of the copy would lose every later write through it.
  const mayKeepCopy = (): boolean =>
    unmarked?.opaque === undefined
      ? unmarkedChangeSince(unmarked, hosted, current) !== undefined
      : !hosted.definition.undo;
  copies.set(field, made.copy);
  void Promise.resolve().then(() =>
    scopeStorage.run(undefined, () => {
      copies.delete(field);
      if (current.phase !== 'live' || !current.object) return;
      if (ifPossible(made.isModified) !== false || mayKeepCopy()) owner.fields!.leftoverActs();
    }),
  );
  return made.copy;
}
