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

/** A hosting node with a store. */
export interface ListedNode extends Address {
  readonly id: NodeId;
  /** The stored worker types that the node provides. */
  readonly types: readonly string[];
  /** True if the node checks `Hello.rosterRevision`. */
  readonly canBeAsked?: boolean;
}

export type RosterStore = Pick<WorkerStore, 'read' | 'claim' | 'save'>;

/** One version of a row. `node` is its writer. */
export interface RowVersion extends StoreClaim {
  readonly revision: number;
}

export interface RosterVersion extends RowVersion {
  readonly nodes: readonly ListedNode[];
}

export class RosterRow {
  /** @param store a store with the roster's cluster key */
  constructor(
    private readonly store: RosterStore,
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
    const version = await writeAfter(this.store, this.codec, { name: NAME, node: this.self }, seen, {
      nodes,
    });
    return version && { ...version, nodes };
  }
}

/** Writes the version after `seen` of a row under the roster's cluster key, unless another node has claimed it since. */
export async function writeAfter(
  store: RosterStore,
  codec: PayloadCodec,
  { name, node }: { readonly name: string; readonly node: NodeId },
  seen: RowVersion | undefined,
  content: object,
): Promise<RowVersion | undefined> {
  const held = seen?.node === node ? seen : await claimRow(store, { name, node }, (seen?.fence ?? 0) + 1);
  if (!held) return undefined;
  const version = { fence: held.fence, node, revision: held.revision + 1 };
  const save = { ...version, name, state: codec.encode(content, ENCODING) };
  return resultOf(await store.save([save], STATEMENT_TIMEOUT_MS)).isDone ? version : undefined;
}

/** Claims a row under the roster's cluster key, and creates it if necessary. Returns `undefined` if it has a higher claim. */
export async function claimRow(
  store: RosterStore,
  { name, node }: { readonly name: string; readonly node: NodeId },
  fence: number,
): Promise<RowVersion | undefined> {
  const claimed = resultOf(
    await store.claim([{ name, fence, node, insert: REGISTRATION }], STATEMENT_TIMEOUT_MS),
  );
  return claimed.isDone ? { fence, node, revision: claimed.worker.revision } : undefined;
}

export function resultOf<R>([outcome]: ReadonlyArray<StoreOutcome<R>>): R {
  if (outcome instanceof StoreError) throw outcome;
  return outcome as R;
}

/** Ignores what it can't read, so that the next writer repairs a row that was edited by hand. */
export function contentOf(state: string | null): Record<string, unknown> {
  try {
    return Object(JSON.parse(state ?? '{}')) as Record<string, unknown>;
  } catch {
    return {};
  }
}

function nodesOf(state: string | null): ListedNode[] {
  const { nodes } = contentOf(state);
  return Array.isArray(nodes) ? nodes.filter(isListedNode) : [];
}

function isListedNode(value: unknown): value is ListedNode {
  const { id, host, port, types } = (value ?? {}) as Partial<ListedNode>;
  return typeof id === 'string' && typeof host === 'string' && Number.isInteger(port) && Array.isArray(types);
}
