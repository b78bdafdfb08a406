import { assertOptions } from '../api/assert-options.js';
import type { ProjectedChange } from '../api/projection.interface.js';
import type { DeepReadonly } from '../collections/deep-readonly.js';
import { SwarmList } from '../collections/swarm-list.js';
import { SwarmMap } from '../collections/swarm-map.js';
import { controlOf, projectionBindings } from './bindings.js';

/** Options for `new Projection()`. The type parameters are those of `ProjectedChange`. */
export interface ProjectionOptions<V, K extends string | number, E> {
  /**
   * Returns the value to write, up to 1 MiB, or `undefined` if the worker shouldn't be listed. It runs before each
   * save, so it must be synchronous and cheap, and depend only on the state.
   */
  select(): V | undefined;
  /** A state field, declared above the projection, whose changed entries are written too. */
  readonly entries?: SwarmMap<K, E> | SwarmList<E> | undefined;
  /**
   * Applies a saved change, outside the mailbox. If it throws, it's retried with the latest state. Use only its
   * argument and injected services, because a deletion is written after the worker has stopped.
   */
  write(change: ProjectedChange<V, K, DeepReadonly<E>>): unknown;
}

/**
 * Keeps your table or search index equal to a part of a worker's saved state, including its deletion. Assign it to a
 * field that has `@SwarmProjection()`. The latest state is written at least once, but earlier ones may be skipped.
 */
export class Projection<V, K extends string | number = number, E = never> {
  /** @throws TypeError or RangeError if the options are invalid */
  constructor(options: ProjectionOptions<V, K, E>) {
    assertOptions('new Projection()', ['select', 'entries', 'write'], options);
    if (typeof options?.select !== 'function' || typeof options.write !== 'function')
      throw new TypeError('new Projection() needs the functions select and write');
    if (
      'entries' in options &&
      !(options.entries instanceof SwarmMap || options.entries instanceof SwarmList)
    )
      throw new TypeError("a projection's entries must be a SwarmMap or SwarmList that is declared above it");
    projectionBindings.set(this, { source: options });
  }

  /** The age of the oldest saved change that hasn't been written, or 0. */
  get lagMs(): number {
    return controlOf(projectionBindings.get(this), 'Projection', '@SwarmProjection()').lagMs;
  }
}
