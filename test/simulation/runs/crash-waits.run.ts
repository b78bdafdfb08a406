// A reminder, a task, or an outbox message crashes every node that runs it, until its limit ends the loop. The cluster
// has three nodes and no store, and each crashed node is replaced within five minutes. No acknowledged change may be
// lost (guarantee P9).
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { type Kind, withCluster } from '../harness/crashing-work.js';
import type { Outcome } from './outcome.js';

const MAX_CRASHES = 3;
const MAX_START_MS = 3_000;
const MAX_REPLACE_MS = 280_000;
/** Covers the backoff between attempts, and the last failover. */
const SETTLE_MS = 60_000;

export async function crashLoop(seed: number, kind: Kind): Promise<Outcome> {
  const random = seededRandom(seed ^ 0xc4a5);
  const startMs = random() < 0.5 ? 0 : Math.ceil(random() * MAX_START_MS);
  // Short delays are more likely, because they race with the failovers.
  const replaceMs = Math.ceil(random() ** 3 * MAX_REPLACE_MS);
  const violations: string[] = [];
  const story = [JSON.stringify({ startMs, replaceMs })];
  await withCluster({ seed, startMs }, async (cluster, world) => {
    try {
      cluster.replaceMs = replaceMs;
      await cluster.start(kind, Infinity);
      await world.sleep(2 * replaceMs + SETTLE_MS);
      for (const name of await cluster.losses()) violations.push(`P9: "${name}" lost an acknowledged change`);
      const { length } = cluster.attempts;
      if (length !== MAX_CRASHES) violations.push(`the ${kind} crashed ${length} nodes`);
    } catch (error) {
      violations.push(`the history ended early: ${String(error)}`);
    }
    story.push(...world.story);
  });
  return { violations, story };
}
