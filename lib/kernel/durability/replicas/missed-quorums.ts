// Decides whether this node's replicas of a quorum type can be trusted (guarantee P9). While this node has no
// lease, the others may form a quorum and acknowledge newer changes. That's harmless if one node of that
// quorum is still here to tell. If all of them may have crashed since, the replicas here are doubtful: the
// rows still list this node as in sync, but they may be outdated too.
import { isSilence } from '../../cluster/down-reasons.js';
import type { Member } from '../../cluster/member.js';
import type { Members } from '../../cluster/members.js';
import type { DownCause, Fencing, Leases, Seats } from '../../cluster/quorum/index.js';

/** Maximum number of absences to remember. One remains after each loss of a majority. */
const MAX_ABSENCES = 64;

/** A period in which this node had no lease for a type. */
interface Absence {
  readonly type: string;
  /** The incarnation that lost the lease. Later incarnations receive new replicas. */
  readonly incarnation: number;
  /** The quorum seats when the lease was last extended. */
  readonly seats: Seats | undefined;
  /** The type's hosts when the lease expired, in the order in which they get a seat. */
  readonly hosts: readonly Member[];
}

export interface MissedQuorumsParts {
  readonly members: Pick<Members, 'self' | 'get'>;
  readonly leases: Pick<Leases, 'isHeld' | 'lastSeatsOf'>;
  readonly fencing: Pick<Fencing, 'seatsOf'>;
  /** The quorum size of each worker type that has one. */
  readonly quorums: ReadonlyMap<string, number>;
}

export class MissedQuorums {
  /** The absences of earlier incarnations during which this node may have missed a quorum. */
  private absences: Absence[] = [];
  /** The former members whose processes were seen to end, as opposed to going silent. */
  private readonly ended = new WeakMap<Member, 'left' | 'crashed'>();
  /** See `Absence.hosts`. */
  private readonly hostsByType = new Map<string, readonly Member[]>();

  constructor(private readonly parts: MissedQuorumsParts) {}

  /** @param isReincarnated true if the same process continues under a new incarnation */
  nodeDown(member: Member, reason: string, cause: DownCause['kind'], isReincarnated: boolean): void {
    if (isReincarnated || isSilence(reason)) return;
    this.ended.set(member, cause === 'left' ? 'left' : 'crashed');
  }

  /**
   * Called before this node takes a new incarnation. That is the only way to get a lease again from nodes
   * other than the previous lease's voters.
   */
  incarnationEnding(): void {
    const current = Array.from(this.parts.quorums.keys(), (type) => this.currentAbsence(type));
    this.absences = [...this.absences, ...current].slice(-MAX_ABSENCES);
  }

  membersChanged(): void {
    const { quorums, leases, fencing } = this.parts;
    for (const [type, size] of quorums) {
      if (!leases.isHeld(type)) continue;
      const { members, surplus } = fencing.seatsOf(type);
      this.hostsByType.set(type, [...members, ...surplus.filter(({ info }) => info.quorums[type] === size)]);
    }
    // Forget the absences that are accounted for, so that later crashes don't put them in doubt again.
    if (this.absences.length === 0 || this.parts.members.self.status === 'joining') return;
    this.absences = this.absences.filter((absence) => this.mayHaveMissedQuorum(absence));
  }

  /**
   * Returns true if a replica that this node received in the given incarnation is doubtful.
   *
   * @param type the worker's type, or `undefined` if its row hasn't arrived, in which case all types count
   */
  doubts(type: string | undefined, incarnation: number): boolean {
    const { quorums, leases } = this.parts;
    if (type === undefined) return [...quorums.keys()].some((one) => this.doubts(one, incarnation));
    const absences = leases.isHeld(type) ? this.absences : [...this.absences, this.currentAbsence(type)];
    return absences.some(
      (absence) =>
        absence.type === type && incarnation <= absence.incarnation && this.mayHaveMissedQuorum(absence),
    );
  }

  private currentAbsence(type: string): Absence {
    const { members, leases } = this.parts;
    return {
      type,
      incarnation: members.self.info.incarnation,
      seats: leases.lastSeatsOf(type),
      hosts: this.hostsByType.get(type) ?? [],
    };
  }

  private mayHaveMissedQuorum({ type, seats, hosts }: Absence): boolean {
    if (!seats) return false;
    const size = this.parts.quorums.get(type) ?? 1;
    const voters = this.votersAmong(seats, hosts);
    const gone = voters.filter((voter) => !this.isPresent(voter));
    // Any quorum overlaps with these processes, and they've forgotten nothing.
    if (voters.length - gone.length >= size) return false;
    // A silent node may have formed a quorum with nodes that this node has never met.
    if (gone.some((voter) => !this.ended.has(voter))) return true;
    return gone.filter((voter) => this.ended.get(voter) === 'crashed').length >= size;
  }

  /** Returns the members that had a seat. If one has left, as in a deploy, the member that was next in line replaces it. */
  private votersAmong({ members, unreachable, quorumSize }: Seats, hosts: readonly Member[]): Member[] {
    const waiting = hosts.filter((host) => !members.some(({ info }) => info.id === host.info.id));
    return [...members, ...waiting]
      .filter((member) => this.ended.get(member) !== 'left')
      .slice(0, 2 * quorumSize - 1 - unreachable.length);
  }

  /** Returns true if the former member's process is this node or is linked to it. */
  private isPresent({ info: { id, firstIncarnation } }: Member): boolean {
    const { members } = this.parts;
    if (id === members.self.info.id) return true;
    const member = members.get(id);
    return member?.linked === true && member.info.firstIncarnation === firstIncarnation;
  }
}
