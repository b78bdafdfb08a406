// Wraps a distribution strategy, which may be user code, so that a bug in it can't crash the node.
import { describeValue } from '../../common/errors/describe-value.js';
import { namedMessageOf } from '../../common/errors/thrown.js';
import { discardIfPromise } from '../../common/runtime/thenables.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { DistributionStrategy, PlaceableNode, Placement } from './strategy.interface.js';

/** A placement that never throws and returns only known nodes. */
export interface GuardedPlacement extends Placement {
  /** The minimum number of nodes that the strategy needs, or `undefined` if it has no quorum. */
  readonly quorum: number | undefined;
}

/** Returns the quorum that a strategy declares, or `undefined` if it's missing or invalid. */
export function namedQuorumOf(strategy: DistributionStrategy): number | undefined {
  try {
    const { quorum } = strategy;
    return Number.isSafeInteger(quorum) && (quorum ?? 0) >= 1 ? quorum : undefined;
  } catch {
    // `guardedPlacement` reports this error.
    return undefined;
  }
}

/**
 * Returns the minimum number of nodes that the strategy needs, or `undefined` if it has no quorum. A quorum
 * of 1 counts as none, because both sides of a partition would meet it.
 */
export function quorumSizeOf(strategy: DistributionStrategy): number | undefined {
  const named = namedQuorumOf(strategy);
  return named === 1 ? undefined : named;
}

const noNode = (): undefined => undefined;

/**
 * Returns the strategy's placement for `nodes`. If the strategy throws or picks an unknown node, the name
 * gets no node and `reportError` is called. The strategy isn't called with an empty list or with fewer nodes
 * than its quorum.
 */
export function guardedPlacement(
  strategy: DistributionStrategy,
  nodes: readonly PlaceableNode[],
  reportError: (what: string) => void,
): GuardedPlacement {
  let quorum: number | undefined;
  try {
    const given = strategy.quorum;
    if (given !== undefined && !(Number.isSafeInteger(given) && given >= 1)) {
      reportError(
        `has an invalid quorum, ${describeValue(given)}, so no workers can be placed; use a positive integer or omit it`,
      );
      return { quorum, nodeFor: noNode };
    }
    quorum = given === 1 ? undefined : given;
    if (nodes.length < (quorum ?? 1)) return { quorum, nodeFor: noNode };
    const ids = new Set<unknown>(nodes.map(({ id }) => id));
    const placement = strategy.place([...nodes]) as Placement | null | undefined;
    if (typeof placement?.nodeFor === 'function') {
      return { quorum, nodeFor: (name) => guardedNodeFor(name, placement, ids, reportError) };
    }
    discardIfPromise(placement);
    reportError(
      `returned ${describeValue(placement)} from place(), so no workers can be placed; return { nodeFor(name) {…} }`,
    );
  } catch (error) {
    reportError(`threw ${namedMessageOf(error)}, so no workers can be placed`);
  }
  return { quorum, nodeFor: noNode };
}

function guardedNodeFor(
  name: string,
  placement: Placement,
  ids: ReadonlySet<unknown>,
  reportError: (what: string) => void,
): NodeId | undefined {
  try {
    const id = placement.nodeFor(name);
    if (id === undefined || ids.has(id)) return id;
    discardIfPromise(id);
    reportError(
      `returned ${describeValue(id)} for "${name}", so that worker can't be placed; return one of the given nodes: ${[...ids].join(', ')}`,
    );
  } catch (error) {
    reportError(`threw ${namedMessageOf(error)} for "${name}", so that worker can't be placed`);
  }
  return undefined;
}
