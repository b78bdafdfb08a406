// Reads and writes the rows in which each set of linked nodes, a side, says that it uses the store. They're beside the
// roster, and are named side-0, side-1, and so on, without gaps. A row is emptied and reused, but never deleted.
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { NodeId } from '../../../protocol/node-info.js';
import { STATEMENT_TIMEOUT_MS } from '../../../stores/index.js';
import { contentOf, resultOf, type RosterStore, type RowVersion, writeAfter } from './roster-row.js';

const MAX_ROWS = 256;

export interface Side {
  /** The hosting nodes. */
  readonly nodes: readonly NodeId[];
  /** The worker types and jobs that they provide. */
  readonly types: readonly string[];
  /** Above the rank of every side that was there before this one. */
  readonly rank: number;
  readonly isStandingBy: boolean;
}

export interface SideRow {
  readonly index: number;
  /** `undefined` if the row doesn't exist yet. */
  readonly version: RowVersion | undefined;
  /** `undefined` if the row is free. */
  readonly side: Side | undefined;
}

export class SideRows {
  /** True if a release that doesn't mark group members had written the first row when this node first read it. */
  followsEarlierRelease: boolean | undefined;
  private count = 2;

  constructor(
    private readonly store: RosterStore,
    private readonly codec: PayloadCodec,
    private readonly self: NodeId,
  ) {}

  /**
   * Returns all rows, followed by at least one that doesn't exist yet, unless there are too many.
   *
   * @throws StoreError
   */
  async read(): Promise<SideRow[]> {
    const names = Array.from({ length: this.count }, (_, index) => nameOf(index));
    const outcomes = await this.store.read(names, { withState: true }, STATEMENT_TIMEOUT_MS);
    const rows = outcomes.map((outcome, index) => {
      const version = resultOf([outcome]);
      return { index, version, side: sideOf(version?.state ?? null) };
    });
    const first = rows[0]?.version?.state;
    this.followsEarlierRelease ??= typeof first === 'string' && !contentOf(first)['marksMembers'];
    if (!rows.at(-1)?.version || this.count === MAX_ROWS) return rows;
    this.count *= 2;
    return this.read();
  }

  /**
   * Returns the row as written, or `undefined` if another node has claimed it since it was read.
   *
   * @throws StoreError
   */
  async write({ index, version: seen }: SideRow, side: Side | undefined): Promise<SideRow | undefined> {
    const target = { name: nameOf(index), node: this.self };
    const content = { ...(side ?? { nodes: [] }), marksMembers: true };
    const version = await writeAfter(this.store, this.codec, target, seen, content);
    return version && { index, version, side };
  }
}

function nameOf(index: number): string {
  return `side-${index}`;
}

function sideOf(state: string | null): Side | undefined {
  const { nodes, types, rank, isStandingBy } = contentOf(state);
  const isValid = Array.isArray(nodes) && Array.isArray(types) && typeof rank === 'number';
  return isValid ? { nodes, types, rank, isStandingBy: isStandingBy === true } : undefined;
}
