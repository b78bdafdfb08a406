import type { EventEmitter } from 'node:events';
import { afterEach, expect, it } from 'vitest';
import {
  type ActingWorker,
  scopeStorage,
  CallScope,
} from '../../../../../lib/kernel/workers/handlers/call-scope.js';
import { onUncaughtError } from '../../../../../lib/kernel/workers/handlers/uncaught-errors.js';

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
    onUncaughtError((worker, thrown) => heard.push([worker, thrown])),
  );
  expect(process.listenerCount('uncaughtExceptionMonitor')).toBe(Math.max(before, 1));
  scopeStorage.run(new CallScope([], LAMP), throwUncaught, error);
  throwUncaught(error);
  expect(heard).toEqual([['lamp', error]]);
  stops.splice(0).forEach((stop) => stop());
  expect(process.listenerCount('uncaughtExceptionMonitor')).toBe(before);
});
