import type { SwarmError } from '../../../lib/common/errors/index.js';
import type { KernelNode } from '../../../lib/kernel/assembly/kernel-node.js';
import type { RegistryRow } from '../../../lib/kernel/assembly/registry-row.interface.js';
import { type Row, RowStatus } from '../../../lib/kernel/registry/row.js';
import { outcomeOf } from '../../support/linearizability/error-outcome.js';
import type { SimulatedNode, SimulatedSwarm } from './simulated-swarm.js';
import { registryOf } from './node-registry.js';

export type SimulatedType = 'Counter' | 'Once';

export interface Registered {
  readonly name: string;
  readonly type: SimulatedType;
}

/** Whether a name must be registered once the cluster is at rest. `unknown` allows either outcome. */
export type ExpectedState = 'present' | 'absent' | 'unknown';

interface NameState {
  readonly type: SimulatedType;
  expected: ExpectedState;
  /** The fencing token of the last registration. */
  fence: number;
  /**
   * The fencing token of the newest row that was lost along with all nodes that had it, or 0 if there is
   * none.
   */
  lostFence: number;
  /** All acknowledged registrations. */
  readonly registrations: Set<string>;
  /** The registrations whose rows `takeUnderReplicatedRows` has reported. */
  readonly underReplicated: Set<string>;
  /** True if a registration failed with an error that leaves its outcome unknown. */
  hasOpenFailure: boolean;
  /** True if the name has ever been unregistered. */
  wasEnded: boolean;
  /** The number of pending operations on the name. */
  underWay: number;
  /** True if operations overlap, in which case none of them determines the final state. */
  overlap: boolean;
}

type Concluded = (error: SwarmError | undefined, value: unknown) => void;

/**
 * Works out which names must be registered (guarantee P4), based on acknowledged registrations and lost
 * nodes.
 */
export class Registrations {
  private readonly states = new Map<string, NameState>();
  /** The newest fencing token of each name that `takeUnderReplicatedRows` has reported. */
  private readonly reportedRows = new Map<string, number>();
  private readonly reportedEnds = new Set<string>();
  private count = 0;

  constructor(private readonly swarm: SimulatedSwarm) {}

  get names(): string[] {
    return [...this.states.keys()];
  }

  typeOf(name: string): SimulatedType | undefined {
    return this.states.get(name)?.type;
  }

  expectedStateOf(name: string): ExpectedState | undefined {
    return this.states.get(name)?.expected;
  }

  /** Returns the fencing token of the name's last registration. */
  fenceOf(name: string): number {
    return this.states.get(name)?.fence ?? Infinity;
  }

  /** Returns true if any node has a row for the name, or had one when it crashed. */
  isKnownAnywhere(name: string): boolean {
    return this.swarm.nodes.some(({ kernel }) => fencesOf(kernel, name).length > 0);
  }

  any(): string | undefined {
    const { names } = this;
    return names[Math.floor(this.swarm.random() * names.length)];
  }

  /** Picks a name to register: either a known name that may be free, or a new name. */
  next(type: SimulatedType): Registered {
    const free = this.names.filter(
      (name) => this.typeOf(name) === type && this.expectedStateOf(name) !== 'present',
    );
    const again = free[Math.floor(this.swarm.random() * free.length)];
    if (again !== undefined && this.swarm.random() < 0.6) return { name: again, type };
    return { name: `${type === 'Once' ? 'once' : 'ring'}-late-${++this.count}`, type };
  }

  /**
   * Records the start of a registration and returns a callback for its outcome.
   *
   * @param isMortal true if the worker stops for good with its node, which makes its final state unknown
   */
  registerBegan(name: string, type: SimulatedType, isMortal = false): Concluded {
    const state = this.states.get(name) ?? {
      type,
      expected: 'unknown',
      fence: 0,
      lostFence: 0,
      registrations: new Set(),
      underReplicated: new Set(),
      hasOpenFailure: false,
      wasEnded: false,
      underWay: 0,
      overlap: false,
    };
    this.states.set(name, state);
    const concluded = this.begin(state, (error, row) => {
      if (error || isMortal) return 'unknown';
      const { fence, registration } = row as RegistryRow;
      state.fence = fence;
      state.registrations.add(registration);
      // The reply may have been waiting in a paused process while every node that had the row was lost.
      if (fence <= state.lostFence) return 'unknown';
      // Without a quorum, the other side of a partition may not know about an earlier unregistration yet, and
      // the two can collide later.
      return state.wasEnded && state.type === 'Counter' ? 'unknown' : 'present';
    });
    return (error, row) => {
      if (error && outcomeOf(error.code, 'change') === 'indefinite') state.hasOpenFailure = true;
      concluded(error, row);
    };
  }

  unregisterBegan(name: string): Concluded {
    const state = this.states.get(name);
    if (!state) throw new RangeError(`${name} was never registered`);
    state.wasEnded = true;
    // Without a quorum, each side of a partition may have its own registration. A partitioned node that never
    // heard of the name unregisters nothing.
    return this.begin(state, (error, hasEnded) => {
      const isUnknown = error !== undefined || hasEnded !== true || state.type === 'Counter';
      return isUnknown || this.mayReturn(name, state) ? 'unknown' : 'absent';
    });
  }

  /**
   * Returns true if a node has another live registration for the name whose worker could still start. That
   * happens if the row was under-replicated when the name was registered again, or if a failed registration
   * may still take effect.
   */
  private mayReturn(name: string, { registrations, underReplicated, hasOpenFailure }: NameState): boolean {
    const registries = this.swarm.alive.flatMap(({ kernel }) => registryOf(kernel) ?? []);
    return registries
      .flatMap((registry) => registry.rowsOf(name))
      .some(
        ({ registration }) =>
          (underReplicated.has(registration) || (hasOpenFailure && !registrations.has(registration))) &&
          !registries.some((registry) => registry.hasTombstone(registration)),
      );
  }

  /**
   * Updates the expected states after a node is lost, and returns the names whose newest row no surviving
   * node has.
   *
   * These losses are allowed. With a quorum, a majority crashed before it could share the row. Without a
   * quorum, every node that had acknowledged the row crashed. An unregistration can be lost in the same way.
   */
  nodeLost(): string[] {
    const { alive, nodes } = this.swarm;
    const lost: string[] = [];
    for (const [name, state] of this.states) {
      if (state.expected === 'absent') state.expected = 'unknown';
      const newest = Math.max(state.fence, ...nodes.flatMap(({ kernel }) => fencesOf(kernel, name)));
      if (alive.some(({ kernel }) => fencesOf(kernel, name).some((fence) => fence >= newest))) continue;
      lost.push(name);
      state.lostFence = newest;
      if (state.expected !== 'present') continue;
      state.expected = 'unknown';
      this.swarm.log(`nobody holds ${name} any more`);
    }
    return lost;
  }

  /**
   * Returns the names whose newest row is on fewer than `size` running nodes. Each row is reported once.
   *
   * A restarted node has no rows, so during a partition, it can form a quorum with nodes that never saw the
   * name and grant the name again. That takes two failures, and a quorum of two only guarantees to tolerate
   * one.
   */
  takeUnderReplicatedRows(size: number): string[] {
    const { nodes } = this.swarm;
    const alive = this.voters;
    const isUnderReplicated = ([name, { underReplicated }]: [string, NameState]): boolean => {
      const rows = nodes.flatMap(({ kernel }) => startableRowsOf(kernel, name));
      const newest = Math.max(0, ...rows.map(({ fence }) => fence));
      if (newest === 0 || this.reportedRows.get(name) === newest) return false;
      const holders = alive.filter(({ kernel }) => fencesOf(kernel, name).includes(newest));
      if (holders.length >= size) return false;
      this.reportedRows.set(name, newest);
      for (const { fence, registration } of rows) if (fence === newest) underReplicated.add(registration);
      return true;
    };
    return [...this.states].filter(isUnderReplicated).map(([name]) => name);
  }

  /**
   * Like `takeUnderReplicatedRows`, but for tombstones. Returns the names that may reappear, because a row
   * remains whose tombstone was on a crashed node and is on fewer than `size` running nodes. A paused process
   * may have such a row still unread. Each registration is reported once.
   *
   * @param names the names to check
   */
  takeUnderReplicatedEnds(size: number, names: readonly string[] = this.names): string[] {
    const { alive, nodes } = this.swarm;
    const knowing = (some: readonly SimulatedNode[], registration: string): number =>
      some.filter(({ kernel }) => registryOf(kernel)?.hasTombstone(registration)).length;
    const dead = nodes.filter((node) => !node.alive);
    const isAnyPaused = alive.some(({ pausedAt }) => pausedAt !== undefined);
    const mayReturn = ([name, { registrations }]: [string, NameState]): boolean => {
      const rows = alive.flatMap(({ kernel }) => registryOf(kernel)?.rowsOf(name) ?? []);
      const back = new Set(rows.map(({ registration }) => registration));
      if (isAnyPaused) for (const registration of registrations) back.add(registration);
      const thin = [...back].filter(
        (registration) =>
          !this.reportedEnds.has(registration) &&
          knowing(this.voters, registration) < size &&
          knowing(dead, registration) > 0,
      );
      for (const registration of thin) this.reportedEnds.add(registration);
      return thin.length > 0;
    };
    return [...this.states]
      .filter((entry) => names.includes(entry[0]) && mayReturn(entry))
      .map(([name]) => name);
  }

  /** The running nodes that can be voters. */
  private get voters(): SimulatedNode[] {
    return this.swarm.alive.filter(({ hosting }) => hosting);
  }

  private begin(
    state: NameState,
    stateAfter: (error: SwarmError | undefined, value: unknown) => ExpectedState,
  ): Concluded {
    state.overlap = state.underWay > 0;
    state.underWay++;
    state.expected = 'unknown';
    return (error, value) => {
      state.expected = state.overlap ? 'unknown' : stateAfter(error, value);
      state.underWay--;
      if (state.underWay === 0) state.overlap = false;
    };
  }
}

/** Returns the fencing tokens of the rows from `startableRowsOf`. */
function fencesOf(kernel: KernelNode, name: string): number[] {
  return startableRowsOf(kernel, name).map(({ fence }) => fence);
}

/**
 * Returns the rows from which the node could restart the worker. Only the newest row across all nodes,
 * including crashed ones, is current; the rest are from earlier registrations or hosts. The list is empty if
 * the node isn't running or still shows a released row.
 */
function startableRowsOf(kernel: KernelNode, name: string): Row[] {
  const registry = registryOf(kernel);
  if (!registry || registry.awaitsSuccessor(name)) return [];
  return registry.rowsOf(name).filter(({ status }) => status !== RowStatus.claiming);
}
