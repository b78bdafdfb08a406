// The results of a start for which the store has shown that the worker shouldn't run. They're normal, and become errors
// only if someone has to be told.
import { WorkerStartError } from '../../../common/errors/index.js';
import { NAME_TAKEN, UNREGISTERED } from '../../../protocol/refusals.js';
import type { StoredWorker } from '../../../stores/index.js';
import type { Claimed } from './stored-names.js';

/** The store has a different registration for the name, whose worker isn't running anywhere. */
export interface OtherRegistration {
  readonly kind: 'other-registration';
  readonly worker: StoredWorker;
  /** This node's claim on the name, or `undefined` if the store rejected the claim. */
  readonly claimed: Claimed | undefined;
}

export type NotStarted =
  | OtherRegistration
  /** The worker was unregistered before it could be woken or restarted. */
  | { readonly kind: 'unregistered' }
  /** An unlinked node has claimed the worker, so only a caller may start it here. */
  | { readonly kind: 'taken' }
  /** The worker has crashed an earlier process, and has to wait. */
  | { readonly kind: 'delayed' }
  /** `LoadSpec.staysAsleep` returned true. The name is claimed in the store. */
  | { readonly kind: 'stays-asleep' };

export class StoredNameError extends WorkerStartError {}

export class UnregisteredError extends WorkerStartError {}

export function notStartedError(name: string, { kind }: NotStarted): WorkerStartError {
  if (kind === 'other-registration') return new StoredNameError(name, NAME_TAKEN);
  if (kind === 'unregistered') return new UnregisteredError(name, UNREGISTERED);
  if (kind === 'taken') return new WorkerStartError(name, 'it is running in a second cluster');
  if (kind === 'delayed') return new WorkerStartError(name, 'it has crashed a process');
  return new WorkerStartError(name, 'its node is short of memory');
}
