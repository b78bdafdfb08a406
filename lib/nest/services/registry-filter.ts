import type { Type } from '@nestjs/common';
import { SwarmConfigurationError } from '../../common/errors/index.js';
import type { RowFilter } from '../../kernel/assembly/registry-row.interface.js';
import { assertGroupName, assertName } from '../../kernel/workers/api/name-rules.js';
import { workerOptionsOf, workerTypeOf } from '../pipeline/index.js';
import { RESIDENTS } from '../../protocol/hidden-group.js';

/** Selects the workers to list or watch. A worker must match every field that you set. */
export interface RegistryFilter<W = unknown> {
  /** A prefix of the worker's name. */
  readonly prefix?: string | undefined;
  /** The worker's class or type name. */
  readonly type?: Type<W> | string | undefined;
  /** The ID of the node that hosts the worker, in the form `name@host:port`. */
  readonly node?: string | undefined;
  /** A group that the worker belongs to. */
  readonly group?: string | undefined;
}

export function rowFilterOf({ prefix, type, node, group }: RegistryFilter): RowFilter {
  if (group === RESIDENTS) assertGroupName(group);
  return {
    ...(prefix !== undefined && { prefix }),
    ...(type !== undefined && { type: typeof type === 'string' ? type : workerTypeOf(type) }),
    ...(node !== undefined && { node }),
    ...(group !== undefined && { group }),
  };
}

/**
 * Returns the validated type name for a worker class or a type string.
 *
 * @throws SwarmConfigurationError if the class isn't decorated with `@SwarmWorker`
 * @throws InvalidNameError if the type name is invalid
 */
export function typeNameOf(worker: Type<unknown> | string): string {
  if (typeof worker === 'function' && !workerOptionsOf(worker)) {
    throw new SwarmConfigurationError(
      [`${worker.name} is not a worker; decorate it with @SwarmWorker()`],
      'it cannot be registered',
    );
  }
  const type: unknown = typeof worker === 'function' ? workerTypeOf(worker) : worker;
  assertName('the worker type', type);
  return type;
}
