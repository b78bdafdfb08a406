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
    outdated: {
      suspectsIn: () => inDoubt && [],
      hidesGroups: () => false,
      standingOf: (_, row) => (inDoubt?.has(row.name) ? 'unknown' : row),
    },
  });
  const held = [['a'], ['b'], ['a', 'b']].map((names, number) => {
    inDoubt = new Set(names);
    messages.flush();
    return messages.send('g', {
      bytes: 1,
      timeoutMs: 1_000,
      sendTo: (members) => members.forEach(({ name }) => received[name]!.push(number)),
      missed: () => reasons.push('missed'),
      overtaken: () => reasons.push('overtaken'),
      done: (why) => reasons.push(why),
    });
  });
  messages.flush();
  expect([held, received, reasons]).toEqual([[1, 1, 2], { a: [0, 1], b: [0] }, [undefined]]);
  inDoubt = undefined;
  messages.flush();
  expect(received).toEqual({ a: [0, 1, 2], b: [0, 1, 2] });
  expect(reasons).toEqual([undefined, undefined, undefined]);
});

it('sends a message from a listener after all kept ones', () => {
  const received: string[] = [];
  const runtime = { after: () => ({ cancel: () => undefined }) } as unknown as Runtime;
  const source = { whyIncomplete: 'searching' as string | undefined, of: (): Row[] => [] };
  const messages = new GroupMessages(runtime, source);
  const send = (group: string, text: string): number =>
    messages.send(group, {
      bytes: 1,
      timeoutMs: 1_000,
      sendTo(members) {
        if (members.length > 0 && received.push(text) === 1) send('g', 'fourth');
      },
      missed: () => received.push('missed'),
      overtaken: () => received.push('overtaken'),
      done: () => undefined,
    });
  send('g', 'first');
  send('h', 'second');
  send('g', 'third');
  source.whyIncomplete = undefined;
  source.of = () => [{ name: 'a' }] as Row[];
  messages.flush();
  expect([received, messages.isHolding]).toEqual([['first', 'second', 'third', 'fourth'], false]);
});
