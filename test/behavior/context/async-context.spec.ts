// `enterWith()` changes the async context that it's called in. The guard of nestjs-cls stores the user that way.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type CanActivate, UseGuards } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { beforeEach, describe, expect, it } from 'vitest';
import { OnHandoff, ReadOnly, SwarmContext, SwarmWorker, type WorkerContext } from '../../../lib/index.js';
import { eventually } from '../../support/eventually.js';
import { aborted, startCluster } from '../support/readers.js';

const user = new AsyncLocalStorage<string>();
let seen: Array<[where: string, user: string | undefined]>;
beforeEach(() => void (seen = []));

/** Records the value that earlier code has left behind, and leaves one of its own. */
function enter(where: string): void {
  seen.push([where, user.getStore()]);
  user.enterWith(where);
}

const entersUser: CanActivate = { canActivate: () => (enter('guard'), true) };

@SwarmWorker()
class Desk {
  constructor() {
    enter('constructor');
  }

  onWorkerStart(worker: WorkerContext) {
    worker.signal.addEventListener('abort', () => enter('worker signal'));
    enter('start');
  }

  @OnHandoff('die')
  die() {
    enter('die');
  }

  @MessagePattern('note')
  note(@Payload() where: string) {
    enter(where);
  }

  @MessagePattern('guarded')
  @UseGuards(entersUser)
  guarded() {
    return user.getStore();
  }

  @ReadOnly()
  @MessagePattern('read')
  read() {
    enter('read');
  }

  @MessagePattern('remind')
  remind(@Ctx() { worker }: SwarmContext) {
    for (const key of ['a', 'b']) worker.remind('note', { inMs: 1_000, key }, 'reminder');
  }

  @MessagePattern('wait')
  async wait(@Ctx() { signal }: SwarmContext) {
    signal.addEventListener('abort', () => enter('message signal'));
    enter('wait');
    await aborted(signal);
  }
}

describe.each([
  ['without propagate', {}],
  ['with propagate', { propagate: { other: new AsyncLocalStorage() } }],
])('%s', (_, options) => {
  it('runs each handler, reminder, hook, and abort listener in a context of its own', async () => {
    const { cluster, registry } = await startCluster(1, [Desk], options);
    const expected: string[] = [];
    for (const name of ['first', 'second']) {
      const desk = await registry(0).register(name, Desk);
      desk.cast('note', 'cast');
      await desk.call('note', 'call');
      expect(await desk.call('guarded')).toBe('guard');
      await desk.call('read');
      await firstValueFrom(desk.live('read'));
      await desk.call('remind');
      await cluster.advance(1_000);
      const caller = new AbortController();
      const waiting = desk.call('wait', undefined, { signal: caller.signal });
      await eventually(() => expect(seen.at(-1)?.[0]).toBe('wait'));
      caller.abort();
      await expect(waiting).rejects.toThrow('aborted');
      await registry(0).unregister(desk);
      expected.push('constructor', 'start', 'cast', 'call', 'guard', 'read', 'read', 'reminder', 'reminder');
      expected.push('wait', 'message signal', 'worker signal', 'die');
    }
    expect(seen).toEqual(expected.map((where) => [where, undefined]));
    expect(user.getStore()).toBeUndefined();
  });
});
