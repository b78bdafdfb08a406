// Gives the simulation access to a node's internal registry state.
import type { KernelNode } from '../../../lib/kernel/assembly/kernel-node.js';
import type { Assembly } from '../../../lib/kernel/assembly/assembly.interface.js';
import type { Row } from '../../../lib/kernel/registry/row.js';

export interface NodeRegistry {
  /** Returns the row that lookups on this node see for the name. */
  shown(name: string): Row | undefined;
  /** Returns all rows that this node knows for the name, from any node. */
  rowsOf(name: string): readonly Row[];
  /** Returns the name's row in this node's own log. */
  own(name: string): Row | undefined;
  /** Returns true if the node knows that the worker has moved but hasn't received the new host's row. */
  awaitsSuccessor(name: string): boolean;
  hasTombstone(registration: string): boolean;
}

/**
 * Returns a node's registry internals, or `undefined` if the node isn't running. Also works for
 * released builds.
 */
export function registryOf(kernel: KernelNode): NodeRegistry | undefined {
  const { assembly } = kernel as unknown as { readonly assembly: Assembly | undefined };
  if (assembly === undefined) return undefined;
  const { index, tombstones, peerRows, logPublisher } = assembly;
  return {
    shown: (name) => index.get(name),
    rowsOf: (name) => index.rowsOf(name),
    own: (name) => logPublisher.log.table.get(name),
    awaitsSuccessor: (name) => peerRows.awaitsSuccessor(name),
    hasTombstone: (registration) => tombstones.has(registration),
  };
}
