// A memory store whose saves a test can watch and disturb.
import { vi } from 'vitest';
import type { StoreBackend, StoreEntry } from '../../../lib/stores/index.js';
import type { RowSave } from '../../../lib/stores/backend/store-backend.js';
import { memoryStore } from '../../../lib/testing/index.js';

interface StoredRow {
  format: number;
  revision: number;
  fence: number;
  state: string | null;
  entries?: Map<number, StoreEntry>;
}

const isRoster = (cluster: string): boolean => cluster.startsWith('@roster:');

export class TappedStore {
  readonly backend = memoryStore() as StoreBackend;
  /** Every save request so far, and whether it was granted. */
  readonly saves: Array<RowSave & { readonly isDone: boolean }> = [];
  /** How many of the next saves commit, but then fail as if their reply had been lost. */
  lostReplies = 0;
  /** True to fail every save without committing it. Such saves are kept in `late`. */
  isFailing = false;
  /** Functions that deliver a failed save after all. */
  readonly late: Array<() => Promise<unknown>> = [];

  constructor() {
    const save = this.backend.save.bind(this.backend);
    vi.spyOn(this.backend, 'save').mockImplementation(async (cluster, requests) => {
      if (isRoster(cluster)) return save(cluster, requests);
      if (this.isFailing) {
        this.late.push(() => save(cluster, requests));
        throw new Error('the connection was reset');
      }
      const results = await save(cluster, requests);
      for (const [at, request] of requests.entries())
        this.saves.push({ ...request, isDone: results[at]!.isDone });
      if (this.lostReplies === 0) return results;
      this.lostReplies--;
      throw new Error('the connection was reset');
    });
  }

  private get clusters(): Map<string, Map<string, StoredRow>> {
    return (this.backend as unknown as { readonly clusters: TappedStore['clusters'] }).clusters;
  }

  /** The workers' rows by name, for tests that edit them as an operator would. */
  get rows(): Map<string, StoredRow> {
    return [...this.clusters].find(([cluster]) => !isRoster(cluster))?.[1] ?? new Map();
  }

  /** Returns a function that restores the store's current content. */
  backUp(): () => void {
    const { clusters } = this;
    const backup = structuredClone(clusters);
    return () => {
      for (const [cluster, rows] of structuredClone(backup)) clusters.set(cluster, rows);
    };
  }
}
