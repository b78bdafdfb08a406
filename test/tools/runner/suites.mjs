// Decides which specs belong to the quick suite, which to the full one, and which only to `--all`. All entries are prefixes of paths.
import { readdirSync } from 'node:fs';

/** These specs are in the full suite, unless they're also in `QUICK`. */
const SLOW = [
  'test/simulation/',
  'test/e2e/',
  'test/package/',
  'test/network/',
  'test/fuzz/',
  'test/released/',
  'test/behavior/data/deleted-receivers.spec.ts',
  'test/behavior/data/outbox.spec.ts',
  'test/behavior/data/stranded-messages.spec.ts',
  'test/behavior/delivery/idempotency.spec.ts',
  'test/behavior/elixir/quorum-cluster.spec.ts',
  'test/behavior/gateway/limits.spec.ts',
  'test/behavior/gateway/pages.spec.ts',
  'test/behavior/gateway/platforms.spec.ts',
  'test/behavior/gateway/reconnects.spec.ts',
  'test/behavior/gateway/refresh.spec.ts',
  'test/behavior/gateway/seeded.spec.ts',
  'test/behavior/gateway/shares.spec.ts',
  'test/behavior/gateway/tickets.spec.ts',
  'test/behavior/partitions/standby.spec.ts',
  'test/behavior/realtime/presence-failures.spec.ts',
  'test/behavior/realtime/presence.spec.ts',
  'test/behavior/realtime/read-only.spec.ts',
  'test/behavior/realtime/streams.spec.ts',
  'test/behavior/realtime/subscriptions.spec.ts',
  'test/behavior/services/groups.spec.ts',
  'test/behavior/sleep/handoff.spec.ts',
  'test/behavior/state/migrations.spec.ts',
  'test/behavior/stores/entries.spec.ts',
  'test/behavior/stores/outages.spec.ts',
  'test/behavior/tasks/outputs.spec.ts',
  'test/behavior/tasks/tasks.spec.ts',
  'test/behavior/workers/endings.spec.ts',
  'test/behavior/workers/last-messages.spec.ts',
  'test/behavior/workers/strategies.spec.ts',
  'test/behavior/workers/supervision.spec.ts',
  'test/unit/common/payload/payload-codec.spec.ts',
  'test/unit/common/runtime/process-memory.spec.ts',
  'test/unit/discovery/kubernetes-discovery.spec.ts',
  'test/unit/kernel/assembly/heal.spec.ts',
  'test/unit/kernel/assembly/own-warnings.spec.ts',
  'test/unit/kernel/handoff/slow-starts.spec.ts',
  'test/unit/kernel/messaging/retries.spec.ts',
  'test/unit/kernel/messaging/router-moves.spec.ts',
  'test/unit/kernel/messaging/router.spec.ts',
  'test/unit/kernel/supervision/failover.spec.ts',
  'test/unit/kernel/supervision/manual-restarts.spec.ts',
  'test/unit/kernel/registry/log-publisher.spec.ts',
  'test/unit/kernel/workers/deduplication/client-keys.spec.ts',
  'test/unit/kernel/workers/fields/headroom.spec.ts',
  'test/unit/kernel/workers/mailbox/admission.spec.ts',
  'test/unit/kernel/workers/outbox/inbox.spec.ts',
  'test/unit/kernel/workers/outbox/outbox.spec.ts',
  'test/unit/kernel/workers/tasks/failures.spec.ts',
  'test/unit/kernel/workers/tasks/long-journals.spec.ts',
  'test/unit/kernel/workers/tasks/parallel-model.spec.ts',
  'test/unit/nest/jobs/cron-swarm.spec.ts',
  'test/unit/nest/jobs/interrupted-runs.spec.ts',
  'test/unit/nest/jobs/rolling-upgrade.spec.ts',
  'test/unit/nest/module/request-context.spec.ts',
  'test/unit/protocol/frame-codec.spec.ts',
  'test/unit/testing/',
  'test/unit/transport/outgoing-queue.spec.ts',
  'test/unit/transport/tcp-hostile',
  'test/unit/transport/tcp-link.spec.ts',
  'test/unit/transport/tcp-memory.spec.ts',
];

const QUICK = [
  'test/e2e/state/replicas.spec.ts',
  'test/e2e/stores/memory.spec.ts',
  'test/fuzz/client.fuzz.spec.ts',
  'test/network/history/checker.spec.ts',
  'test/package/docs.spec.ts',
  'test/simulation/guarantees/',
];

/** These specs run only with `--all`. They search many cases, or test a feature in real processes for a second time. */
const NIGHTLY = [
  'test/simulation/mutations/',
  'test/simulation/scenarios/',
  'test/simulation/studies/',
  'test/simulation/collection-model.spec.ts',
  'test/simulation/model/determinism.spec.ts',
  'test/fuzz/wire.fuzz.spec.ts',
  'test/unit/kernel/workers/tasks/parallel-model.spec.ts',
  'test/e2e/dashboard/backlogs.spec.ts',
  'test/e2e/dashboard/tasks.spec.ts',
  'test/e2e/failures/busy.spec.ts',
  'test/e2e/performance/',
  'test/e2e/realtime/express.spec.ts',
  'test/e2e/stores/late-inserts.spec.ts',
];

/** These specs replace a module's exports, which works only if Vitest has transformed the library. */
const NEED_SOURCE = [
  'test/simulation/mutations/',
  'test/simulation/scenarios/called-workers.spec.ts',
  'test/unit/kernel/workers/tasks/parallel-model.spec.ts',
];

const isIn = (prefixes, file) => prefixes.some((prefix) => file.startsWith(prefix));

/**
 * Returns the specs of a suite: `quick`, `full`, or `all`, which is `full` with the nightly specs. Those that no Vitest
 * project of `test/run.mjs` includes, such as soak tests, don't run.
 */
export function specsOf(suite) {
  return readdirSync('test', { recursive: true })
    .map((file) => `test/${file.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith('.spec.ts'))
    .filter((file) => (isIn(SLOW, file) && !isIn(QUICK, file)) !== (suite === 'quick'))
    .filter((file) => suite === 'all' || !isIn(NIGHTLY, file));
}

export const needsSource = (file) => isIn(NEED_SOURCE, file);

/** True if a spec uses only virtual time, so that a low priority can't change its result. A study has a budget of real time. */
export const isSimulated = (file) => file.startsWith('test/simulation/') && !file.includes('/studies/');
