// Makes a worker with replicated state wait while another activation of its name may have changes that it lacks
// (guarantee P10). A change made during that time would turn an outdated state into a diverged one.
//
// Every rival is remembered until its state has been compared with the worker's. A live rival offers its state. If
// a rival's row disappears without an offer, or becomes an orphan, its replicas are compared instead.
import { runSliced } from '../../../common/runtime/slices.js';
import type { Row } from '../../registry/row.js';
import type { HandoffParts } from '../handoff-parts.js';
import type { OutgoingMoves } from '../outgoing-moves.js';
import type { RivalStates } from './rival-states.js';
import { reportPossibleLoss, type StateLossParts } from '../../workers/revisions/state-loss.js';

/** How long to wait before comparing replicas again, if the worker was busy. */
const RETRY_MS = 50;

/** The rivals of one local worker, by node and fencing token. */
interface Contest {
  readonly uncompared: Map<string, Row>;
  readonly compared: Set<string>;
  isComparing: boolean;
}

type DuplicateActivationsParts = Pick<
  HandoffParts,
  'runtime' | 'membership' | 'index' | 'rows' | 'tombstones' | 'host' | 'durability'
> &
  StateLossParts;

export class DuplicateActivations {
  private readonly contests = new Map<string, Contest>();

  /** @param check schedules a call to `review` */
  constructor(
    private readonly parts: DuplicateActivationsParts,
    private readonly moves: Pick<OutgoingMoves, 'has'>,
    private readonly rivalStates: Pick<RivalStates, 'compareReplicas'>,
    private readonly check: (name: string) => void,
  ) {}

  get isAny(): boolean {
    return this.contests.size > 0;
  }

  /** Returns true if a local worker must wait for a rival. Called for every message to a replicated worker. */
  isContested(name: string): boolean {
    if (this.contests.size > 0 && this.contests.has(name)) return true;
    // Read the index, because the scheduled review of a new rival may not have run yet.
    return this.parts.index.hasSeveralRows(name) && this.noteRivals(name) !== undefined;
  }

  /** Records that a rival's state has been compared with the local worker's. */
  compared(rival: Row): void {
    const contest = this.noteRivals(rival.name);
    contest?.compared.add(keyOf(rival));
    contest?.uncompared.delete(keyOf(rival));
  }

  /**
   * Resumes a waiting worker if no rival is left, and all of their states have been compared. Returns true if it
   * still waits.
   *
   * @param isYielding true while the worker is offering its own state, which must not change in the meantime
   */
  review(name: string, isYielding: boolean): boolean {
    const { host, durability, membership, tombstones } = this.parts;
    const contest = this.noteRivals(name);
    const own = this.guardedRow(name);
    if (!contest) return false;
    if (own) {
      const hasLiveRival = this.rivalsOf(own).some(({ orphaned }) => !orphaned);
      if (hasLiveRival || isYielding || contest.isComparing || membership.stall.isStalled) return true;
      const rivals = [...contest.uncompared.values()].filter((row) => !tombstones.has(row.registration));
      if (rivals.length > 0) {
        void this.compareReplicas(own, contest, rivals);
        return true;
      }
    }
    this.contests.delete(name);
    host.wake(name);
    durability.resumeSaving(name);
    return false;
  }

  /**
   * Called after a stall that none of this node's peers outlived. They may have restarted its workers, and
   * acknowledged changes that no row tells of.
   */
  reportPeersGone(): void {
    const { runtime, rows } = this.parts;
    runSliced(runtime, [...rows.values()], (row) => {
      const { name, registration } = row;
      if (this.guardedRow(name) !== row) return;
      const rivals = [...(this.noteRivals(name)?.uncompared.values() ?? [])];
      if (!rivals.some((rival) => rival.registration === registration))
        reportPossibleLoss(this.parts, row, 'its node was paused, and none of its former peers is left');
    });
  }

  private async compareReplicas(own: Row, contest: Contest, rivals: readonly Row[]): Promise<void> {
    contest.isComparing = true;
    const isDone = await this.rivalStates.compareReplicas(own, rivals);
    contest.isComparing = false;
    if (!isDone) return void this.parts.runtime.after(RETRY_MS, () => this.check(own.name));
    for (const rival of rivals) this.compared(rival);
    return this.check(own.name);
  }

  /** Adds a local worker's current rivals to its contest. Returns the contest, if there is one. */
  private noteRivals(name: string): Contest | undefined {
    const own = this.guardedRow(name);
    let contest = this.contests.get(name);
    for (const rival of own ? this.rivalsOf(own) : []) {
      contest ??= this.startContest(name);
      if (!contest.compared.has(keyOf(rival))) contest.uncompared.set(keyOf(rival), rival);
    }
    return contest;
  }

  private startContest(name: string): Contest {
    const contest: Contest = { uncompared: new Map(), compared: new Set(), isComparing: false };
    this.contests.set(name, contest);
    this.check(name);
    return contest;
  }

  /** Returns the row of a running worker that waits for its rivals. A lease already protects a quorum worker. */
  private guardedRow(name: string): Row | undefined {
    const row = this.parts.rows.get(name);
    return row?.isRunning && this.parts.durability.mayDiverge(row) ? row : undefined;
  }

  /**
   * Returns the rows of activations that may have changes that the local worker lacks. A prepared row or an orphan
   * counts only if it's newer, and not if it's the target of the worker's own move.
   */
  private rivalsOf(own: Row): Row[] {
    const { index, tombstones } = this.parts;
    const isSuccessor = (row: Row): boolean =>
      (row.isPrepared || row.orphaned) && row.fence > own.fence && !this.moves.has(own.name);
    return index
      .rowsOf(own.name)
      .filter(
        (row) => row !== own && !tombstones.has(row.registration) && (row.occupiesName || isSuccessor(row)),
      );
  }
}

function keyOf({ node, fence }: Row): string {
  return `${node} ${fence}`;
}
