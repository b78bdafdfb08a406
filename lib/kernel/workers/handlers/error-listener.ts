// Passes the errors of application code to the module's `onError` option.
import { httpResponseOf } from '../../../common/errors/http-exception.js';
import { stackOf } from '../../../common/errors/thrown.js';
import type { KernelLogger } from '../../../common/runtime/runtime.interface.js';
import { isThenable, started } from '../../../common/runtime/thenables.js';
import { scopeStorage } from './call-scope.js';

/** The code that threw. See `SwarmModuleOptions.onError`. */
export interface ErrorSource {
  readonly name: string;
  readonly type: string;
  readonly kind: string;
  readonly pattern?: string;
}

/** Call it in the async context of the code that threw. Never throws. */
export type ErrorListener = (error: unknown, source: ErrorSource) => void;

/** Wraps the `onError` option, so that it skips clients' mistakes and can't affect the worker. */
export function errorListenerOf(
  onError: (error: unknown, source: ErrorSource) => unknown,
  logger: KernelLogger,
): ErrorListener {
  const failed = (failure: unknown): void => logger.error(`onError threw: ${stackOf(failure)}`);
  const notify = async (error: unknown, source: ErrorSource): Promise<void> => {
    // A task has no client to blame.
    if (source.kind === 'task' || !isClientsMistake(error)) await onError(error, source);
  };
  // Outside the worker's scope, its casts are neither delayed nor rolled back.
  return (thrown, source) => void scopeStorage.run(undefined, notify, thrown, source).catch(failed);
}

function isClientsMistake(error: unknown): boolean {
  try {
    return (httpResponseOf(error)?.status ?? 500) < 500;
  } catch {
    // Inspecting the error threw, so it isn't an ordinary `HttpException`.
    return false;
  }
}

/** Runs `work`, and passes on its result or error. If it throws or its promise rejects, calls `failed` first. */
export function watchFailure<T>(work: () => T, failed: (error: unknown) => void): T {
  try {
    const result = started(work());
    if (isThenable(result)) result.then(undefined, failed);
    return result;
  } catch (error) {
    failed(error);
    throw error;
  }
}
