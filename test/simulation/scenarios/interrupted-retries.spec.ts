// A retryable call must outlive activations that stop through no fault of its own (guarantee P12).
import { once } from 'node:events';
import { expect, it } from 'vitest';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

const RETRIED = { isReplicated: true, retryCalls: true, retryable: { readOnly: [], recorded: ['add'] } };

it('retries a call at a resumed host whose replacement has yielded to it', async () => {
  const { swarm, links, host, successor, send, until } = await startNotebook(RETRIED);
  const workers = partsOf(successor).host;
  const notes = () => (workers.instanceOf(NAME) as { notes: string[] } | undefined)?.notes;
  links.lose = ({ kind }) => kind === FrameKind.SaveStates;
  // The host wins the conflict, because it has a change of its own.
  void send('add', 'own', host);
  await swarm.advance(10);
  swarm.pause(host);
  const reply = send('add', 'retried');
  links.lose = ({ kind }) => kind === FrameKind.SaveStates && notes()?.includes('retried') === true;
  await until(() => notes()?.includes('retried') === true);
  swarm.resume(host);
  expect(await swarm.settle(reply)).toEqual(['first', 'own', 'retried']);
});

it('retries a call whose handler throws because a shutdown has cut it off', async () => {
  let runs = 0;
  const { swarm, host, send, until } = await startNotebook(
    {
      ...RETRIED,
      handler: () => ({
        accepts: 'message',
        async invoke(instance, note, { worker }) {
          const { notes } = instance as { notes: unknown[] };
          notes.push(note);
          if (++runs === 1) await once(worker.signal, 'abort');
          await worker.save();
          return notes;
        },
      }),
    },
    { isUnused: true },
  );
  const reply = send('add', 'retried');
  await until(() => runs === 1);
  await swarm.settle(swarm.stop(host));
  expect([await swarm.settle(reply), runs]).toEqual([['retried'], 2]);
});

it('stops retrying two calls that keep taking a worker from each other on unlinked nodes', async () => {
  let runs = 0;
  const type = workerType('Counter', {
    ...{ isStored: true, fields: [{ key: 'count', name: 'count' }] },
    create: () => ({ count: 0 }),
    handler: () => ({
      accepts: 'message',
      async invoke(counter) {
        runs++;
        await new Promise<void>((done) => void swarm.scheduler.schedule(swarm.now + 300, done));
        return ++(counter as { count: number }).count;
      },
    }),
  });
  const definitions = () => new Map([['Counter', type]]);
  const swarm: SimulatedSwarm = new SimulatedSwarm({ seed: 1, seeds: 0, hasDatabase: true, definitions });
  await swarm.form(1);
  const { node, started } = swarm.boot();
  swarm.network.cut(swarm.nodes[0]!.key, node.key);
  await swarm.settle(started.then(() => node.kernel.ready({})));
  await swarm.advance(6_000);
  const call = { pattern: 'add', data: undefined, timeoutMs: 30_000, chain: [] };
  const starter = { missing: { type: 'Counter', args: undefined } };
  const replies = [];
  for (const { kernel, key } of swarm.nodes) {
    replies.push(outcomeOf(kernel.call(NAME, { ...call, starter, idempotencyKey: key })));
    await swarm.advance(150);
  }
  expect(await swarm.settle(Promise.all(replies))).not.toContain('ERR_SWARM_CALL_TIMEOUT');
  expect(runs).toBeLessThanOrEqual(6);
});
