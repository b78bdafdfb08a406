// Sends the state of a conflict's loser to the winner, and the winner's decision back. An offer may be repeated, but is
// merged only once.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { jitteredDelay } from '../../../common/runtime/backoff.js';
import { runSliced } from '../../../common/runtime/slices.js';
import { FrameKind, type StateOfferResultFrame, type StateOfferFrame } from '../../../protocol/frame.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { FrameBatches } from '../../registry/frame-batches.js';
import type { Row } from '../../registry/row.js';
import type { HandoffParts } from '../handoff-parts.js';

/** The delay before a rejected offer is retried, with ±50% jitter. */
const RETRY_MS = 50;
/** How long to wait before rechecking a winner that isn't running yet or is unreachable. */
export const RECHECK_MS = 1_000;
/** The number of merge results to remember, so that a state isn't merged twice if the reply is lost. */
const MAX_MERGED = 65_536;

export type Offer = StateOfferFrame['offers'][number];

type StateOffersParts = Pick<
  HandoffParts,
  'runtime' | 'membership' | 'host' | 'logPublisher' | 'waiters' | 'sender' | 'stateSender' | 'handoff'
>;

/** What `StateOffers` needs from `Conflicts`. */
interface Judge {
  /** Resolves to true if the local winner stays, and the loser can stop. */
  consider(from: NodeId, offer: Offer): Promise<boolean>;
  isLosing(row: Row): boolean;
}

export class StateOffers {
  /** State offers sent to conflict winners and still awaiting a reply, by name. */
  private readonly offers = new Map<
    string,
    { to: NodeId; loserFence: number; answer: (taken: boolean) => void }
  >();
  /** The result of merging each offer received from another node. */
  private readonly merged = new Map<string, Promise<boolean>>();
  private readonly offerBatches: FrameBatches<Offer>;
  private readonly resultBatches: FrameBatches<StateOfferResultFrame['results'][number]>;

  constructor(
    private readonly parts: StateOffersParts,
    private readonly judge: Judge,
  ) {
    const { runtime, sender, stateSender } = parts;
    this.offerBatches = new FrameBatches(
      runtime,
      stateSender,
      ([name, , , state]) => name.length + state.length + 24,
      (offers) => ({ kind: FrameKind.StateOffer, offers }),
    );
    this.resultBatches = new FrameBatches(
      runtime,
      sender,
      ([name]) => name.length + 16,
      (results) => ({ kind: FrameKind.StateOfferResult, results }),
      // If the winner has stepped down, the loser then sees that along with the reply.
      () => parts.logPublisher.log.flush(),
    );
  }

  /** Fails the pending offers to a node, because their replies can't arrive. */
  nodeUnlinked(node: NodeId): void {
    for (const { to, answer } of [...this.offers.values()]) if (to === node) answer(false);
  }

  onStateOffer(from: NodeId, { offers }: StateOfferFrame): void {
    runSliced(this.parts.runtime, offers, (offer) => void this.takeOffer(from, offer));
  }

  onStateOfferResult(from: NodeId, { results }: StateOfferResultFrame): void {
    for (const [name, loserFence, taken] of results) {
      const offer = this.offers.get(name);
      if (offer?.to === from && offer.loserFence === loserFence) offer.answer(taken === 1);
    }
  }

  /**
   * Offers a losing worker's state to the conflict's winner, and resolves to true if the offer is accepted.
   * Otherwise, resolves to false after a delay, and the caller must look up the winner again.
   */
  async send(row: Row, winner: Row, state: Uint8Array, { isProbe = false } = {}): Promise<boolean> {
    const { runtime, membership, handoff, waiters } = this.parts;
    const { name, fence } = row;
    const isReady = winner.isRunning || state.length === 0;
    if (!isReady || !membership.members.get(winner.node)?.linked) {
      await waiters.untilChanged(name, runtime.now() + RECHECK_MS);
      return false;
    }
    const taken = await new Promise<boolean>((resolve) => {
      const answer = (isTaken: boolean): void => {
        timeout.cancel();
        this.offers.delete(name);
        resolve(isTaken);
      };
      const timeout = runtime.after(2 * handoff.timeoutMs, () => answer(false));
      this.offers.set(name, { to: winner.node, loserFence: fence, answer });
      const delivered = this.parts.host.stateOf(name)?.lineage?.deliveredRevision(membership.members) ?? 0;
      this.offerBatches.add(winner.node, [name, winner.fence, fence, state, delivered, isProbe]);
    });
    if (taken) return true;
    if (this.judge.isLosing(row)) await jitteredDelay(this.parts, RETRY_MS);
    return false;
  }

  /** Passes an offered state to the local winner. A repeated offer isn't merged again. */
  private async takeOffer(from: NodeId, offer: Offer): Promise<void> {
    const [name, , loserFence, , , isProbe] = offer;
    const key = `${from} ${loserFence} ${isProbe ? 'probe' : 'offer'} ${name}`;
    const merged = this.merged.get(key) ?? this.judge.consider(from, offer);
    keepLatest(this.merged, key, merged, MAX_MERGED);
    const isTaken = await merged;
    // Nothing was merged, so treat a retry as a new offer.
    if (!isTaken || isProbe) this.merged.delete(key);
    this.resultBatches.add(from, [name, loserFence, isTaken ? 1 : 0]);
  }
}
