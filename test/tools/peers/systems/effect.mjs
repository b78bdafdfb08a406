import { setTimeout as sleep } from 'node:timers/promises';
import { Effect, ManagedRuntime } from 'effect';
import { cluster, Counter } from '../apps/effect.mjs';
import { POSTGRES, sql, startApp, startPostgres, until, versionOf } from '../harness/lab.mjs';

export async function launch({ message }) {
  await startPostgres();
  await sql('create table counters (key text primary key, total int not null)');
  for (const count of [1, 2, 3]) {
    startApp(`runner-${count}`, 'effect.mjs', { PORT: 7000 + count, POSTGRES });
    await until('a runner', async () => (await sql('select 1 from cluster_runners')).length === count);
  }
  await sleep(10_000); // Shards are reassigned every 3 seconds, and no event marks the end.
  const runtime = ManagedRuntime.make(cluster(POSTGRES, { clientOnly: true }));
  const clientOf = await runtime.runPromise(Counter.client);
  const run = Effect.runPromiseWith(await runtime.context());
  return {
    add: (key) => run(clientOf(key)[message]()),
    get: (key) => run(clientOf(key).Get()),
    stored: async () => Number((await sql('select sum(total) from counters'))[0].sum),
    version: versionOf('effect'),
  };
}
