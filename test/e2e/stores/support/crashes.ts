// Checks that every acknowledged change survives a database crash.
import { expect } from 'vitest';
import { StoreRequests } from '../../../../lib/kernel/durability/connection/store-requests.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import type { ClaimRequest, StateStore } from '../../../../lib/stores/index.js';
import { waitUntil } from '../../../support/wait-until.js';
import { decoded, encoded, firstClaim, nodeStore, TIMEOUT_MS } from './contract.js';

const NAMES = Array.from({ length: 64 }, (_, index) => `counter-${index}`);
const CRASHES = 2;
/** The number of acknowledged changes between crashes. */
const CHANGES = 300;

/**
 * Increments counters while `crash` kills and restarts the database, and checks that no acknowledged
 * increment is lost.
 */
export async function countThroughCrashes(store: StateStore, crash: () => Promise<void>): Promise<void> {
  const node = nodeStore(store);
  await node.claim(
    NAMES.map((name) => firstClaim(name)),
    TIMEOUT_MS,
  );
  const claims = new StoreRequests(new NodeRuntime(), (requests: readonly ClaimRequest[]) =>
    node.claim(requests, TIMEOUT_MS),
  );
  const confirmed = new Map(NAMES.map((name) => [name, 0]));
  const progress = { changes: 0, isOver: false };
  const counting = NAMES.map(async (name) => {
    for (let count = 1; !progress.isOver; count += 1) {
      const request = { name, fence: 1, node: 'a', revision: count, state: encoded(count) };
      // Retry a failed save, because it may or may not have taken effect.
      while (!(await node.save([request], TIMEOUT_MS).catch(() => undefined))?.[0]?.isDone)
        await new Promise((resolve) => {
          setTimeout(resolve, 20);
        });
      confirmed.set(name, count);
      progress.changes += 1;
    }
  });
  for (let crashes = 0; crashes < CRASHES; crashes += 1) {
    const until = progress.changes + CHANGES;
    await waitUntil(() => progress.changes >= until, 'changes are confirmed');
    const before = new Map(confirmed);
    await crash();
    // These claims race with the saves to the same rows.
    const results = await Promise.all(NAMES.map((name) => claims.add({ name, fence: 1, node: 'a' })));
    for (const [index, result] of results.entries()) {
      const name = NAMES[index]!;
      const count = result.isDone ? decoded(result.state) : 'refused';
      expect(count, name).toBeGreaterThanOrEqual(before.get(name)!);
    }
  }
  progress.isOver = true;
  await Promise.all(counting);
}
