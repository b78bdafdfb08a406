// The kinds of start, and how they differ.
import type { FormerRow } from './peer-history.js';
import type { Claimed } from './stored-names.js';

/**
 * Why a worker is starting:
 *
 * - `new`: a caller is registering it.
 * - `local`: a caller is registering an existing object, which is pinned to this node.
 * - `wake`: a caller has looked it up in the store.
 * - `found`: it was asleep under the name that another start asked for. Every wake through `ref()` is of this kind.
 * - `restart`: it has a row in the registry, but failed, lost its node, or is moving here without its state.
 */
export type StartOrigin = 'new' | 'local' | 'wake' | 'found' | 'restart';

interface OriginRules {
  /**
   * What a failure does. If true, the worker keeps its row and the supervisor retries, so no caller's deadline applies.
   * If false, the row is withdrawn, and the caller gets the error.
   */
  readonly isSupervised: boolean;
  /**
   * True if the store must have the registration, so a missing one was unregistered. If this node refuses the loaded
   * state, the worker keeps its row only if another node may be able to start it.
   */
  readonly wasAsleep: boolean;
}

export const ORIGINS: Readonly<Record<StartOrigin, OriginRules>> = {
  new: { isSupervised: false, wasAsleep: false },
  local: { isSupervised: false, wasAsleep: false },
  wake: { isSupervised: false, wasAsleep: true },
  found: { isSupervised: true, wasAsleep: true },
  restart: { isSupervised: true, wasAsleep: false },
};

/** Says where to look for a starting worker's state. */
export interface LoadSpec {
  readonly origin: StartOrigin;
  /** True if a message has created or woken the worker. See `RowFlag.onDemand`. */
  readonly isOnDemand?: boolean | undefined;
  /** For `new`: returns true if the link to the requester was lost, so it may have asked another node. */
  readonly isAbandoned?: (() => boolean) | undefined;
  /** For `restart`: the worker's last row, which says where its replicas should be. */
  readonly previous?: FormerRow | undefined;
  /** For `restart`: returns true if the worker shouldn't start, provided that the store has its state. */
  readonly staysAsleep?: (() => boolean) | undefined;
  /** For `found`: the other start's claim on the name, if the store granted it. */
  readonly claimed?: Claimed | undefined;
}
