import {
  DEFAULT_KEY_LIMITS,
  INCREMENTAL_KEY_LIMITS,
} from '../../kernel/workers/deduplication/key-records.js';
import type { WorkerDefinition } from '../../kernel/workers/api/worker-definition.interface.js';
import type { SwarmWorkerOptions } from '../decorators/swarm-worker-options.js';
import type { HandlerMethod } from './worker-methods.js';
import { retryConflictOf } from './worker-options-problems.js';

/** The module option `workerDefaults`. */
export type WorkerDefaults = Pick<SwarmWorkerOptions, 'retryCalls' | 'rollbackOnError' | 'idempotency'>;

/**
 * Fills in a class's options, unless they rule out retries.
 *
 * @param hasState false if its workers start without a state. `retryCalls` and `incremental` would give them one, and with
 * it a row in the store.
 */
export function withDefaults(
  own: SwarmWorkerOptions,
  defaults: WorkerDefaults,
  hasState: boolean,
): SwarmWorkerOptions {
  if (retryConflictOf(own) !== undefined) return own;
  const limits = Object.entries(own.idempotency ?? {}).filter(([, value]) => value !== undefined);
  return {
    ...own,
    retryCalls: own.retryCalls ?? (hasState ? defaults.retryCalls : undefined),
    rollbackOnError: own.rollbackOnError ?? defaults.rollbackOnError,
    idempotency: {
      ...defaults.idempotency,
      ...(!hasState && { incremental: undefined }),
      ...Object.fromEntries(limits),
    },
  };
}

/** Returns the part of a worker's definition that concerns retries and idempotency keys. */
export function retryOptionsOf(
  { retryCalls = false, idempotency = {} }: SwarmWorkerOptions,
  handlers: readonly HandlerMethod[],
): Pick<WorkerDefinition, 'retryCalls' | 'retryable' | 'idempotency'> {
  const defaults = idempotency.incremental ? INCREMENTAL_KEY_LIMITS : DEFAULT_KEY_LIMITS;
  const {
    ttlMs = defaults.ttlMs,
    maxKeys = defaults.maxKeys,
    maxBytes = defaults.maxBytes,
    whenFull,
    scope,
    incremental,
  } = idempotency;
  const patterns = (isReadOnly: boolean): string[] =>
    handlers
      .filter((handler) => handler.accepts === 'message' && handler.isReadOnly === isReadOnly)
      .flatMap(({ messageNames }) => messageNames);
  return {
    retryCalls,
    retryable: { readOnly: patterns(true), recorded: retryCalls ? patterns(false) : [] },
    idempotency: { ttlMs, maxKeys, maxBytes, whenFull, scope, incremental },
  };
}
