import type { EventEmitter } from 'node:events';
import { afterEach, expect, it, vi } from 'vitest';
import {
  type ActingWorker,
  scopeStorage,
  CallScope,
} from '../../../../lib/kernel/workers/handlers/call-scope.js';
import { onUncaughtError } from '../../../../lib/nest/module/uncaught-errors.js';

const LAMP: ActingWorker = {
  name: 'lamp',
  assertMayAct: () => undefined,
  sendWhenSaved: (send: () => void) => send(),
};
const stops: Array<() => void> = [];

afterEach(() => stops.splice(0).forEach((stop) => stop()));

/** Emits the event that Node.js emits before exiting on an uncaught exception. */
function throwUncaught(error: Error): void {
  (process as EventEmitter).emit('uncaughtExceptionMonitor', error, 'uncaughtException');
}

it('tells every node which worker threw an uncaught exception, using one process listener', () => {
  const before = process.listenerCount('uncaughtExceptionMonitor');
  const heard: unknown[] = [];
  const error = new Error('no');
  stops.push(
    onUncaughtError(() => {
      throw new Error('a node that fails itself');
    }),
    onUncaughtError((worker, thrown) => void heard.push([worker, thrown])),
  );
  expect(process.listenerCount('uncaughtExceptionMonitor')).toBe(Math.max(before, 1));
  scopeStorage.run(new CallScope([], LAMP), throwUncaught, error);
  throwUncaught(error);
  expect(heard).toEqual([['lamp', error]]);
  stops.splice(0).forEach((stop) => stop());
  expect(process.listenerCount('uncaughtExceptionMonitor')).toBe(before);
});

/** Removes the test runner's listeners, so that an uncaught exception would end the process. */
function withoutHandlers(): void {
  const handlers = process.listeners('uncaughtException');
  const monitors = process.listeners('uncaughtExceptionMonitor');
  const { exitCode } = process;
  process.removeAllListeners('uncaughtException');
  stops.push(() => {
    process.removeAllListeners('uncaughtException');
    for (const handler of handlers) process.on('uncaughtException', handler);
    // The rethrow removes the monitor, which a node of an earlier spec in this process may still hold.
    process.removeAllListeners('uncaughtExceptionMonitor');
    for (const monitor of monitors) process.on('uncaughtExceptionMonitor', monitor);
    process.exitCode = exitCode;
    vi.restoreAllMocks();
  });
}

it('delays the exit until the crash is saved, and then throws the first error again', async () => {
  withoutHandlers();
  const [first, second] = [new Error('first'), new Error('second')];
  const fatal: boolean[] = [];
  const saves: Array<() => void> = [];
  stops.push(
    onUncaughtError((_worker, _error, isFatal) => {
      fatal.push(isFatal);
      return new Promise((resolve) => saves.push(resolve));
    }),
  );
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  for (const error of [first, second]) {
    scopeStorage.run(new CallScope([], LAMP), throwUncaught, error);
    expect((process as EventEmitter).emit('uncaughtException', error)).toBe(true);
  }
  expect([fatal, process.exitCode]).toEqual([[true, true], 1]);
  expect(write.mock.calls.join()).toMatch(/Error: first.*Error: second/s);

  const nextTick = vi.spyOn(process, 'nextTick').mockReturnValue();
  saves[0]!();
  await Promise.resolve();
  const [rethrow] = nextTick.mock.calls[0]!;
  nextTick.mockRestore();
  expect(rethrow).toThrow(first);
  expect(process.listenerCount('uncaughtException')).toBe(0);
});

it("leaves the exit to the application's own listener", () => {
  withoutHandlers();
  process.on('uncaughtException', () => undefined);
  const fatal: boolean[] = [];
  stops.push(onUncaughtError((_worker, _error, isFatal) => void fatal.push(isFatal)));
  scopeStorage.run(new CallScope([], LAMP), throwUncaught, new Error('handled'));
  expect([fatal, process.listenerCount('uncaughtException')]).toEqual([[false], 1]);
});
