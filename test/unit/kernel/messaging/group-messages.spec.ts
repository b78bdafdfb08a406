import { expect, it } from 'vitest';
import type { Runtime } from '../../../../lib/common/runtime/runtime.interface.js';
import { GroupMessages } from '../../../../lib/kernel/messaging/group-messages.js';
import type { Row } from '../../../../lib/kernel/registry/row.js';

it('sends each message once and in order to members that are in doubt by turns', () => {
  const received: Record<string, number[]> = { a: [], b: [] };
  const reasons: unknown[] = [];
  let inDoubt: Set<string> | undefined;
  const runtime = { after: () => ({ cancel: () => undefined }) } as unknown as Runtime;
  const messages = new GroupMessages(runtime, {
    whyIncomplete: undefined,
    of: () => [{ name: 'a' }, { name: 'b' }] as Row[],
    inDoubt: () => inDoubt,
  });
  const held = [['a'], ['b'], ['a', 'b']].map((names, number) => {
    inDoubt = new Set(names);
    return messages.send('g', {
      bytes: 1,
      timeoutMs: 1_000,
      sendTo: (members) => members.forEach(({ name }) => received[name]!.push(number)),
      done: (why) => reasons.push(why),
    });
  });
  messages.flush();
  expect([held, received, reasons]).toEqual([[1, 1, 2], { a: [0, 1], b: [0] }, []]);
  inDoubt = undefined;
  messages.flush();
  expect(received).toEqual({ a: [0, 1, 2], b: [0, 1, 2] });
  expect(reasons).toEqual([undefined, undefined, undefined]);
});
