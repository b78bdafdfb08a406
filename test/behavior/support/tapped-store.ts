// A memory store whose saves a test can watch and disturb.
import { vi } from 'vitest';
import type { StoreBackend } from '../../../lib/stores/index.js';
import type { RowSave } from '../../../lib/stores/store-backend.js';
import { memoryStore } from '../../../lib/testing/index.js';

export class TappedStore {
  readonly backend = memoryStore() as StoreBackend;
  /** Every save request so far, and whether it was granted. */
  readonly saves: Array<RowSave & { readonly isDone: boolean }> = [];
  /** How many of the next saves commit, but then fail as if their reply had been lost. */
  lostReplies = 0;

  constructor() {
    const save = this.backend.save.bind(this.backend);
    vi.spyOn(this.backend, 'save').mockImplementation(async (cluster, requests) => {
      const results = await save(cluster, requests);
      for (const [at, request] of requests.entries())
        this.saves.push({ ...request, isDone: results[at]!.isDone });
      if (this.lostReplies === 0) return results;
      this.lostReplies--;
      throw new Error('the connection was reset');
    });
  }

  /** Returns a function that restores the store's current content. */
  backUp(): () => void {
    const { clusters } = this.backend as unknown as { readonly clusters: Map<string, object> };
    const backup = structuredClone(clusters);
    return () => {
      for (const [cluster, rows] of structuredClone(backup)) clusters.set(cluster, rows);
    };
  }
}
