import { grantsClaim, grantsRemoval, grantsSave } from './claim-rules.js';
import { scanInOrder } from './ordered-scan.js';
import type { StateStore } from './state-store.js';
import {
  ROW_FORMAT,
  StoreBackend,
  type StateColumns,
  type StoreRow,
  type RowClaim,
  type RowRemoval,
  type RowResult,
  type FullRow,
  type RowMark,
  type RowSave,
  type ScanPage,
  type ScanRequest,
} from './store-backend.js';

/**
 * Creates a store that keeps worker state in memory for as long as the returned object exists. Pass one to a
 * `SwarmTestCluster` to test a full cluster restart.
 */
export function memoryStore(): StateStore {
  return new MemoryBackend();
}

type WholeRow = StoreRow & Omit<StateColumns, 'state'> & { readonly state: string | null };

const NO_STATE = { state: null, reminders: null, dueAt: null, answers: null };

class MemoryBackend extends StoreBackend {
  readonly database = 'the memory store';
  private readonly clusters = new Map<string, Map<string, WholeRow>>();
  /** Each cluster's names in order. Built by a scan, and dropped by an insert. It may include removed names. */
  private readonly sortedNames = new Map<string, string[]>();

  async claim(cluster: string, requests: readonly RowClaim[]): Promise<RowResult[]> {
    const rows = this.rowsOf(cluster);
    return requests.map((request) => {
      const { name, fence, node, insert } = request;
      const found = rows.get(name);
      if (found && !grantsClaim(found, request)) return { isDone: false, row: found };
      const row = found ?? (insert && { ...insert, name, revision: 0, format: ROW_FORMAT, ...NO_STATE });
      if (!row) return { isDone: false };
      if (!found) this.sortedNames.delete(cluster);
      const { state, reminders, dueAt, answers, ...claimed } = { ...row, fence, node };
      rows.set(name, { ...claimed, state, reminders, dueAt, answers });
      return { isDone: true, row: claimed, state, reminders, answers };
    });
  }

  async save(cluster: string, requests: readonly RowSave[]): Promise<RowResult[]> {
    const rows = this.rowsOf(cluster);
    return requests.map((request) => {
      const { name, revision, state, reminders, dueAt, answers, groups } = request;
      const row = rows.get(name);
      if (!row || !grantsSave(row, request)) return { isDone: false, row };
      rows.set(name, { ...row, revision, state, reminders, dueAt, answers, groups: groups ?? row.groups });
      return { isDone: true };
    });
  }

  async remove(cluster: string, requests: readonly RowRemoval[]): Promise<RowResult[]> {
    const rows = this.rowsOf(cluster);
    return requests.map((request) => {
      const row = rows.get(request.name);
      if (!row || !grantsRemoval(row, request)) return { isDone: false, row };
      rows.delete(request.name);
      return { isDone: true };
    });
  }

  async find(cluster: string, names: readonly string[]): Promise<Array<StoreRow | undefined>> {
    const rows = this.rowsOf(cluster);
    return names.map((name) => rows.get(name));
  }

  async due(cluster: string, at: Date, skip: number, limit: number): Promise<string[]> {
    const due = [...this.rowsOf(cluster).values()].filter(({ dueAt }) => dueAt && dueAt <= at);
    due.sort((a, b) => Number(a.dueAt) - Number(b.dueAt));
    return due.slice(skip, skip + limit).map(({ name }) => name);
  }

  scan(cluster: string, request: ScanRequest): Promise<ScanPage> {
    const rows = this.rowsOf(cluster);
    const names = this.sortedNames.get(cluster) ?? [...rows.keys()].sort();
    this.sortedNames.set(cluster, names);
    return scanInOrder(request, async (after, count) => {
      const found: WholeRow[] = [];
      let at = firstIndexWhere(names, (name) => name > after && name >= request.prefix);
      for (; at < names.length && found.length < count; at++) {
        const row = rows.get(names[at]!);
        if (row) found.push(row);
      }
      return found;
    });
  }

  async read(
    cluster: string,
    names: readonly string[],
    withState: boolean,
  ): Promise<Array<FullRow | undefined>> {
    const rows = this.rowsOf(cluster);
    return names.map((name) => {
      const row = rows.get(name);
      return row && !withState ? { ...row, state: null } : row;
    });
  }

  async mark(cluster: string, requests: readonly RowMark[]): Promise<RowResult[]> {
    const rows = this.rowsOf(cluster);
    return requests.map((request) => {
      const row = rows.get(request.name);
      if (!row || !grantsRemoval(row, request)) return { isDone: false, row };
      rows.set(request.name, { ...row, answers: request.answers });
      return { isDone: true };
    });
  }

  private rowsOf(cluster: string): Map<string, WholeRow> {
    let rows = this.clusters.get(cluster);
    if (!rows) this.clusters.set(cluster, (rows = new Map()));
    return rows;
  }
}

/** Binary search for the first name that passes a test, which all later names pass too. */
function firstIndexWhere(names: readonly string[], passes: (name: string) => boolean): number {
  let [low, high] = [0, names.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (passes(names[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}
