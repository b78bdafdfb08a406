// Reads and writes the roster's row. It has the format of a worker's row, under a cluster key of its own, so that no
// release can mistake it for a worker.
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { Address, NodeId } from '../../../protocol/node-info.js';
import {
  STATEMENT_TIMEOUT_MS,
  type StoreClaim,
  StoreError,
  type StoreOutcome,
  type WorkerStore,
} from '../../../stores/index.js';

const NAME = 'roster';
const REGISTRATION = { registration: NAME, type: '@roster', args: null, groups: [] };
const ENCODING = { root: NAME, instances: 'flatten', maxBytes: Infinity } as const;

/** Cluster names with this prefix are reserved. */
export const ROSTER_CLUSTER_PREFIX = '@roster:';

/** A hosting node with a store. */
export interface ListedNode extends Address {
  readonly id: NodeId;
  /** The stored worker types that the node provides. */
  readonly types: readonly string[];
}

/** One version of the roster. `node` is its writer. */
export interface RosterVersion extends StoreClaim {
  readonly revision: number;
  readonly nodes: readonly ListedNode[];
}

export class RosterRow {
  /** @param store a store with the roster's cluster key */
  constructor(
    private readonly store: Pick<WorkerStore, 'read' | 'claim' | 'save'>,
    private readonly codec: PayloadCodec,
    private readonly self: NodeId,
  ) {}

  /** @throws StoreError */
  async read(): Promise<RosterVersion | undefined> {
    const row = resultOf(await this.store.read([NAME], { withState: true }, STATEMENT_TIMEOUT_MS));
    return row && { fence: row.fence, node: row.node, revision: row.revision, nodes: nodesOf(row.state) };
  }

  /**
   * Writes the version after `seen`, and returns it. Returns `undefined` if another node has become the writer since.
   *
   * @throws StoreError
   */
  async write(seen: RosterVersion | undefined, nodes: ListedNode[]): Promise<RosterVersion | undefined> {
    const { store, codec, self: node } = this;
    let { fence = 0, revision = 0 } = seen ?? {};
    if (seen?.node !== node) {
      const claim = { name: NAME, fence: ++fence, node, insert: REGISTRATION };
      const claimed = resultOf(await store.claim([claim], STATEMENT_TIMEOUT_MS));
      if (!claimed.isDone) return undefined;
      ({ revision } = claimed.worker);
    }
    const version = { fence, node, revision: revision + 1 };
    const save = { ...version, name: NAME, state: codec.encode({ nodes }, ENCODING) };
    return resultOf(await store.save([save], STATEMENT_TIMEOUT_MS)).isDone
      ? { ...version, nodes }
      : undefined;
  }
}

function resultOf<R>([outcome]: ReadonlyArray<StoreOutcome<R>>): R {
  if (outcome instanceof StoreError) throw outcome;
  return outcome as R;
}

/** Ignores what it can't read, so that the next writer repairs a row that was edited by hand. */
function nodesOf(state: string | null): ListedNode[] {
  try {
    const { nodes } = JSON.parse(state ?? '{}') as { nodes?: unknown };
    return Array.isArray(nodes) ? nodes.filter(isListedNode) : [];
  } catch {
    return [];
  }
}

function isListedNode(value: unknown): value is ListedNode {
  const { id, host, port, types } = (value ?? {}) as Partial<ListedNode>;
  return typeof id === 'string' && typeof host === 'string' && Number.isInteger(port) && Array.isArray(types);
}
