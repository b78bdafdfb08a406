// Tracks dead nodes whose workers haven't all restarted elsewhere, and the survivors' progress in agreeing on
// each one's rows. See orphans.ts for the protocol.
import { keepLatest } from '../../common/collections/keep-latest.js';
import type { Timer } from '../../common/runtime/runtime.interface.js';
import type { OrphansFrame } from '../../protocol/frame.js';
import { incarnationKey, type NodeId, type SleepingTypes } from '../../protocol/node-info.js';
import type { RowContent } from '../../protocol/row-content.js';
import { RowTable } from './row-table.js';
import type { Row } from './row.js';

/** The maximum number of dead nodes whose log positions are remembered after all their rows are gone. */
const FINISHED_LIMIT = 4_096;

/**
 * A copy of a dead node's rows, received from a surviving node that had read more of the dead node's log. It
 * will replace the local copy.
 */
export interface Replacement {
  readonly from: NodeId;
  readonly rows: RowTable;
  readonly seq: number;
}

/** An incarnation of a node that was declared down, and the rows that it left behind. */
export class DeadNode {
  /** The key returned by `incarnationKey`. */
  readonly id: string;
  /**
   * A fingerprint of the rows as received from the dead node itself, or `undefined` if they all came from
   * survivors.
   */
  ownRead: { readonly table: RowTable; readonly size: number; readonly digest: number } | undefined;
  /** Survivors whose log position or query reply is still outstanding. */
  awaitedPeers = new Set<NodeId>();
  /** The timer that ends the wait for the peers in `awaitedPeers`. */
  awaitTimer: Timer | undefined;
  /** Tables that are still being received from survivors, by sender. */
  readonly incoming = new Map<NodeId, RowTable>();
  /** Fully received tables, which replace `table` one at a time. */
  readonly replacements: Replacement[] = [];
  /** The remaining steps of the replacement in progress. */
  replacing: Iterable<void> | undefined;
  /**
   * Rows that were missing from a more up-to-date survivor's table. They're retained until that survivor says
   * whether their registrations have ended. Until then, they aren't sent to other nodes, which would treat
   * them as valid.
   */
  unconfirmed = new Set<Row>();
  /** The number of outstanding queries about unconfirmed rows, by survivor. */
  readonly openQueries = new Map<NodeId, number>();
  /**
   * Peers that were sent all of the dead node's rows except those in `unconfirmed`. They get the remaining
   * rows once those are confirmed.
   */
  readonly partlyInformed = new Set<NodeId>();
  /** Queries from less up-to-date peers that this node can't answer yet. */
  deferredQueries: Array<readonly [from: NodeId, frame: OrphansFrame]> = [];
  /** True once every row is marked as an orphan, which can take several time slices. */
  isMarked = true;
  /** The types whose idle workers sleep instead of restarting. */
  sleepingTypes: SleepingTypes | undefined;
  /** True if this node keeps the rows of such workers, which other survivors may have dropped. */
  keepsSleepers = false;
  /** Orphans that won a conflict against a local activation. */
  conflictWinners: Row[] = [];
  /**
   * The callback for a revival in progress, which is set if the node turned out to be alive. It's called once
   * none of the node's rows is an orphan.
   */
  revival: ((table: RowTable) => void) | undefined;

  constructor(public table: RowTable) {
    this.id = incarnationKey(table.node, table.incarnation);
  }

  /** True if no survivor has read more of the dead node's log, so `table` has all of its rows. */
  get hasAllRows(): boolean {
    return this.awaitedPeers.size === 0 && this.replacements.length === 0 && !this.revival;
  }

  /** True if the survivors agree on the rows, and all of them are marked as orphans. */
  get isAgreedUpon(): boolean {
    return this.isMarked && this.hasAllRows;
  }

  /** True if no rows are left and no more are expected from survivors. */
  get isFinished(): boolean {
    return this.table.size === 0 && this.incoming.size === 0 && this.isAgreedUpon;
  }

  /** True if the table still has exactly the rows received from the dead node itself. */
  get isUnchanged(): boolean {
    const { table, ownRead } = this;
    return table === ownRead?.table && table.size === ownRead.size && table.digest === ownRead.digest;
  }

  /**
   * Returns true if this node can't tell yet which of these rows have ended, because it's waiting for a reply
   * or updating the table.
   */
  isUnsureOf(rows: readonly RowContent[]): boolean {
    const { unconfirmed, table, replacements, revival } = this;
    const isUnconfirmed = ({ name }: RowContent): boolean => {
      const row = table.get(name);
      return row !== undefined && unconfirmed.has(row);
    };
    return replacements.length > 0 || revival !== undefined || rows.some(isUnconfirmed);
  }
}

/** The dead nodes that still have rows, or whose rows the survivors haven't agreed on yet. */
export class DeadNodes {
  private readonly byId = new Map<string, DeadNode>();
  /** The log positions of dead nodes that have no rows left. */
  private readonly finishedPositions = new Map<string, number>();

  get size(): number {
    return this.byId.size;
  }

  get(id: string): DeadNode | undefined {
    return this.byId.get(id);
  }

  /**
   * Returns true if `dead` is still the current entry for its node. It isn't if the node has been revived, or
   * has gone down again and received a new entry.
   */
  has(dead: DeadNode): boolean {
    return this.byId.get(dead.id) === dead;
  }

  all(): IterableIterator<DeadNode> {
    return this.byId.values();
  }

  /**
   * Returns the dead node's entry. If there is none, returns a placeholder with only its log position,
   * without adding it.
   */
  getOrEmpty(node: NodeId, incarnation: number): DeadNode {
    const known = this.byId.get(incarnationKey(node, incarnation));
    if (known) return known;
    const dead = new DeadNode(new RowTable(node, incarnation));
    dead.table.seq = this.logPositionOf(node, incarnation);
    return dead;
  }

  /** Like `getOrEmpty`, but adds the placeholder. */
  getOrAdd(node: NodeId, incarnation: number): DeadNode {
    return this.add(this.getOrEmpty(node, incarnation));
  }

  add(dead: DeadNode): DeadNode {
    this.byId.set(dead.id, dead);
    return dead;
  }

  /** Returns the highest known log position of a dead incarnation, or 0 if it's unknown. */
  logPositionOf(node: NodeId, incarnation: number): number {
    const id = incarnationKey(node, incarnation);
    return this.byId.get(id)?.table.seq ?? this.finishedPositions.get(id) ?? 0;
  }

  /** Removes a node that has been revived. */
  delete({ id }: DeadNode): void {
    this.byId.delete(id);
  }

  /** Removes a node that has no rows left, remembering only its log position. */
  finish({ id, table }: DeadNode): void {
    this.byId.delete(id);
    const seq = Math.max(table.seq, this.finishedPositions.get(id) ?? 0);
    keepLatest(this.finishedPositions, id, seq, FINISHED_LIMIT);
  }
}
