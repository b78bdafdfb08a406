// The order of a shutdown on a node that has nowhere to move its workers.
import { setImmediate as nextTick } from 'node:timers/promises';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../../lib/common/runtime/promise-with-resolvers.js';
import {
  NoNodeAvailableError,
  ReadOnly,
  ShuttingDownError,
  SwarmCluster,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../../lib/index.js';
import { memoryStore } from '../../../../lib/testing/index.js';
import { watch } from '../../../behavior/support/readers.js';
import { PATIENCE_MS } from '../../../e2e/support/patience.js';
import { bootApp } from '../../../support/boot-app.js';
import { eventually } from '../../../support/eventually.js';

let gate = promiseWithResolvers<void>();

@SwarmWorker()
class Score {
  @SwarmState() points = 0;

  @ReadOnly()
  @MessagePattern('read')
  read() {
    return this.points;
  }

  @MessagePattern('count')
  async *count() {
    yield ++this.points;
    await gate.promise;
    yield ++this.points;
  }
}

/** Starts an application that runs `onDestroy` in a destroy hook of its own. */
async function start(options: SwarmModuleOptions, onDestroy: () => unknown = () => undefined) {
  gate = promiseWithResolvers<void>();
  const app = await bootApp({
    imports: [SwarmModule.forRoot({ discovery: [], callTimeoutMs: PATIENCE_MS, ...options })],
    providers: [Score, { provide: 'service', useValue: { onModuleDestroy: onDestroy } }],
  });
  const registry = app.get(SwarmRegistry);
  return { app, registry, cluster: app.get(SwarmCluster), score: registry.ref('score', Score) };
}

it.each([
  ['in time', {}],
  ['after the drain has timed out', { drain: { timeoutMs: 1 } }],
])('ends subscriptions only after the destroy hooks, which run %s', async (_, options) => {
  let endInHook: unknown = 'the hook never ran';
  const { app, score } = await start(options, async () => {
    for (let tick = 0; tick < 100; tick++) await nextTick();
    endInHook = live.end;
  });
  const live = watch(score.live('read'));
  await eventually(() => expect(live.items).toEqual([0]));
  await app.close();
  expect([endInHook, live.end]).toEqual([undefined, expect.any(ShuttingDownError)]);
});

it('rejects what needs a worker while the application closes', async () => {
  let outcomes: unknown[] = [];
  const store = memoryStore();
  const { app, registry, score } = await start({ store }, async () => {
    const attempts = [
      score.call('read'),
      registry.ref('new', Score).call('read'),
      registry.register('newer', Score),
    ];
    outcomes = await Promise.all(attempts.map((attempt) => attempt.catch((error: unknown) => error)));
  });
  await score.call('read');
  await app.close();
  expect(outcomes).toEqual(
    [ShuttingDownError, ShuttingDownError, NoNodeAvailableError].map((type) => expect.any(type)),
  );
});

it.each([
  ['close', undefined],
  ['close', memoryStore()],
  ['drain', undefined],
] as const)('completes a stream whose handler finishes during %s()', async (how, store) => {
  const { app, cluster, score } = await start(store ? { store } : {});
  const seen = watch(score.stream('count'));
  await eventually(() => expect(seen.items).toEqual([1]));
  const stopped = how === 'close' ? app.close() : cluster.drain().then(() => app.close());
  await eventually(() => expect(cluster.self.status).toBe('leaving'));
  gate.resolve();
  await stopped;
  expect(seen).toMatchObject({ items: [1, 2], end: 'completed' });
});
