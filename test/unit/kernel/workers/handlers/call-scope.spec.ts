import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { scopeStorage } from '../../../../../lib/kernel/workers/handlers/call-scope.js';
import { lazyQuery } from '../../../../support/lazy-query.js';
import { gate, hostOf } from '../support/host.js';

const names = (): readonly string[] | undefined => scopeStorage.getStore()?.chain;

describe("a worker's call chain", () => {
  it.each(['synchronously', 'later', 'by throwing'])(
    'is empty once its handler has finished %s',
    async (how) => {
      const work = gate();
      const seen: unknown[] = [];
      const look = (): void => void seen.push(names());
      const { start, send, scheduler, runtime } = hostOf(
        {},
        {
          ask() {
            look();
            // Inherit the async context, as a real timer does.
            const inScope = AsyncLocalStorage.bind(look);
            runtime.after(10, inScope);
            runtime.after(1_000, inScope);
            if (how === 'by throwing') throw new Error('no');
            return how === 'later' ? work.wait : undefined;
          },
        },
      );
      await start();
      send('ask', { chain: ['outer'] });
      await scheduler.advance(100);
      work.open();
      await scheduler.advance(1_000);
      const waiting = ['outer', 'lamp'];
      expect(seen).toEqual([waiting, how === 'later' ? waiting : [], []]);
    },
  );

  it.each(['a promise', 'a query'])(
    'is empty in timers that outlive onWorkerStart, which returns %s',
    async (what) => {
      const seen: unknown[] = [];
      const work = async () => {
        seen.push(names());
        runtime.after(
          10,
          AsyncLocalStorage.bind(() => void seen.push(names())),
        );
      };
      const { start, scheduler, runtime } = hostOf({
        start: what === 'a query' ? () => lazyQuery(work) : work,
      });
      await start();
      await scheduler.advance(100);
      expect(seen).toEqual([['lamp'], []]);
    },
  );

  it('is tracked without calling then() twice on a lazy thenable', async () => {
    let looks = 0;
    const query = {
      // oxlint-disable-next-line unicorn/no-thenable -- the test is about thenables
      then(done: (value: unknown) => void) {
        looks++;
        done(undefined);
      },
    };
    const { start } = hostOf({ start: () => query });
    await start();
    expect(looks).toBe(1);
  });
});
