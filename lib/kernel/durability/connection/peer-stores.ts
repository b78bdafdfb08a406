// Lets a node use the store through its peers. A node that has lost its store reads, saves, and deletes rows this
// way, so that its workers are saved and move like any others. A write is conditional on its claim, whichever node sends it.
import { extraTimeMs } from '../../../common/entries/index.js';
import { RemoteError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { NodeId } from '../../../protocol/node-info.js';
import {
  type ClaimRequest,
  extraMsFor,
  type SaveRequest,
  STATEMENT_TIMEOUT_MS,
  type StoredWorker,
  StoreError,
} from '../../../stores/index.js';
import type { Members } from '../../cluster/members.js';

/** The topic of the `Query` frames that carry a `PeerRequest`. */
export const STORE_TOPIC = '@store';

export type RowRequest =
  | { readonly operation: 'save'; readonly request: SaveRequest }
  | { readonly operation: 'claim'; readonly request: ClaimRequest }
  | { readonly operation: 'find' | 'prepare'; readonly request: { readonly name: string } }
  | {
      readonly operation: 'remove';
      readonly request: Pick<StoredWorker, 'name' | 'registration' | 'fence' | 'node' | 'format'>;
    };

export type PeerRequest = RowRequest | { readonly operation: 'probe' };

/**
 * The time since a node's last outage if its store has just accepted a write, `lost` if it has accepted none for a while,
 * and otherwise `undefined`.
 */
export type ProbeResult = number | 'lost' | undefined;

export interface PeerStoresParts {
  readonly runtime: Pick<Runtime, 'random'>;
  readonly members: Members;
  /** See `Queries.ask`. */
  ask(node: NodeId, topic: string, data: unknown, timeoutMs: number): Promise<unknown>;
}

export class PeerStores {
  /** The last peer that was seen using its store. */
  private helper: NodeId | undefined;

  constructor(private readonly parts: PeerStoresParts) {}

  /** True if this node has stepped aside because of its store. */
  get isNeeded(): boolean {
    return this.parts.members.self.faults.includes('store');
  }

  /** Returns up to `count` random peers that could take this node's stored workers, including `preferred` if it's one. */
  pick(count: number, preferred: NodeId | undefined): NodeId[] {
    const { members, runtime } = this.parts;
    const ids = members
      .fitPeers()
      .filter(({ info, linked }) => linked && info.hasStore)
      .map(({ info }) => info.id);
    const picked = ids.filter((id) => id === preferred);
    const others = ids.filter((id) => id !== preferred);
    if (ids.length <= count) return [...picked, ...others];
    while (picked.length < count)
      picked.push(...others.splice(Math.floor(runtime.random() * others.length), 1));
    return picked;
  }

  /** Has a peer write to its store. */
  async probe(peer: NodeId, timeoutMs: number): Promise<ProbeResult> {
    const probe: PeerRequest = { operation: 'probe' };
    // A peer that doesn't reply proves nothing, whatever the reason.
    const result = await this.parts.ask(peer, STORE_TOPIC, probe, timeoutMs).catch(() => undefined);
    if (typeof result !== 'number') return result === 'lost' ? result : undefined;
    this.helper = peer;
    return result;
  }

  /**
   * Has a peer run a request. Returns `undefined` if this node has to run it, because it's fit or no peer is.
   *
   * @throws StoreError
   */
  run<R>(database: string, sent: RowRequest): Promise<R> | undefined {
    const { ask } = this.parts;
    const { operation, request } = sent;
    const [peer] = this.isNeeded ? this.pick(1, this.helper) : [];
    if (peer === undefined) return undefined;
    return (ask(peer, STORE_TOPIC, sent, STATEMENT_TIMEOUT_MS + extraMsOf(sent)) as Promise<R>).catch(
      (error: unknown) => {
        const cause = new Error(`${peer} couldn't do it for this node: ${messageOf(error)}`, {
          cause: error,
        });
        const code = error instanceof RemoteError ? error.remote.code : undefined;
        const failure = code === 'locked' || code === 'rejected' ? code : 'outage';
        throw new StoreError(
          database,
          operation === 'prepare' ? 'save' : operation,
          [request.name],
          cause,
          failure,
        );
      },
    );
  }
}

/** Returns the extra time that the peer gives a large statement, plus the time to send it there. */
function extraMsOf({ operation, request }: RowRequest): number {
  if (operation === 'remove') return extraMsFor([request]);
  if (operation !== 'save') return 0;
  const { name, entries, state } = request;
  return 2 * extraMsFor([{ name, entries }]) + extraTimeMs(0, state.length);
}
