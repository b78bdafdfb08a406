// Checks that a dead node's quorum worker is still registered before restarting it, so that an unregistered
// worker isn't resurrected (guarantee P4). When a registration ends, its tombstone is written to a quorum of
// voters (nodes with a quorum seat). Any two quorums overlap, so this node finds the tombstone by querying a
// quorum of voters, counting itself. It must ask because it may never have been connected to the voters that
// have the tombstone.
import type { Member } from '../cluster/member.js';
import { hasJoined } from '../cluster/quorum/index.js';
import type { Row } from '../registry/row.js';
import { FrameKind, type TombstoneQueryFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { WorkerStops } from './worker-stops.js';
import { type RequestParts, sendRequest, respondWith } from './requests.js';
import type { RegistrationParts } from './registration-parts.js';

const REPLY_WITHIN_MS = 2_000;
/** Long enough for any peer that isn't declared down, because a repeated request would be as slow. */
const READ_WITHIN_MS = 60_000;

type TombstoneQueryParts = RequestParts &
  Pick<RegistrationParts, 'self' | 'membership' | 'placements' | 'completeness' | 'tombstones'>;

export class TombstoneQuery {
  constructor(
    private readonly parts: TombstoneQueryParts,
    private readonly stops: WorkerStops,
  ) {}

  /**
   * Resolves to true if a quorum of nodes confirms that it has no tombstone for the registration. If any node
   * has a tombstone, resolves to false. If too few nodes reply before `deadline`, also resolves to false, and
   * the caller should retry later.
   */
  hasNotEnded(row: Pick<Row, 'name' | 'type' | 'registration'>, deadline: number): Promise<boolean> {
    const { placements, membership, self } = this.parts;
    const needed = (placements.quorumOf(row.type) ?? 1) - 1;
    if (needed === 0) return Promise.resolve(true);
    const others = membership.fencing
      .seatsOf(row.type)
      .members.filter((member) => member.info.id !== self && member.linked && hasJoined(member));
    return this.ask(others, needed, row, deadline);
  }

  /**
   * Asks every member whether a registration has ended. Resolves to `undefined` if any of them can't tell
   * yet.
   */
  async hasEnded(row: Pick<Row, 'name' | 'registration'>): Promise<boolean | undefined> {
    const { membership, completeness, tombstones, runtime } = this.parts;
    const { members } = membership;
    const linked = [...members.peers()].filter((member) => member.linked);
    const isConfirmed =
      completeness.isComplete &&
      (members.peerCount === 0 ||
        (await this.ask(linked, members.peerCount, row, runtime.now() + REPLY_WITHIN_MS)));
    if (tombstones.has(row.registration)) return true;
    return isConfirmed ? false : undefined;
  }

  /**
   * Asks the given members for a registration's tombstone. Resolves to true once enough of them (`needed`)
   * have replied that they have none.
   */
  private ask(
    others: readonly Member[],
    needed: number,
    { name, registration }: Pick<Row, 'name' | 'registration'>,
    deadline: number,
  ): Promise<boolean> {
    let unanswered = others.length;
    if (unanswered < needed) return Promise.resolve(false);
    const query = { kind: FrameKind.TombstoneQuery, name, registration } as const;
    return new Promise((resolve) => {
      const tombstoneFound = (): void => {
        this.stops.addTombstone(name, registration);
        resolve(false);
      };
      const noReply = (): void => {
        unanswered--;
        if (unanswered < needed) resolve(false);
      };
      for (const { info } of others) {
        sendRequest(this.parts, info.id, query, deadline).then((reply) => {
          if (reply?.outcome === 'elsewhere') return tombstoneFound();
          if (reply?.outcome !== 'ok') return noReply();
          unanswered--;
          needed--;
          return needed === 0 ? resolve(true) : undefined;
        }, noReply);
      }
    });
  }

  /**
   * See `MembershipListener.readLog`. Any reply follows the peer's log.
   *
   * @param leaver a coordinator that the peer must have seen leave, so that it discards that node's late grants
   */
  async readLog(peer: NodeId, leaver = ''): Promise<boolean> {
    const query = { kind: FrameKind.TombstoneQuery, name: leaver, registration: '' } as const;
    const deadline = this.parts.runtime.now() + READ_WITHIN_MS;
    const reply = await sendRequest(this.parts, peer, query, deadline).catch(() => undefined);
    return reply?.outcome === 'ok';
  }

  onTombstoneQuery(from: NodeId, { id, name, registration }: TombstoneQueryFrame): void {
    const { tombstones, logPublisher, membership } = this.parts;
    const leaver = membership.members.get(name);
    // On a full link, the reply can overtake the log.
    const isEarly =
      registration === '' &&
      (logPublisher.logStateFor(from).seq === null || (leaver?.linked && leaver.status === 'up'));
    const outcome = isEarly || tombstones.has(registration) ? 'elsewhere' : 'ok';
    respondWith(this.parts, from, id, Promise.resolve({ outcome }));
  }
}
