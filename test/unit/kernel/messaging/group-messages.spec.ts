import { expect, it } from 'vitest';
import type { Runtime } from '../../../../lib/common/runtime/runtime.interface.js';
import { GroupMessages } from '../../../../lib/kernel/messaging/group-messages.js';
import type { Row } from '../../../../lib/kernel/registry/row.js';
import { Message } from '../../../../lib/kernel/workers/mailbox/message.js';
import { swarm } from './support/messaging-node.js';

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
      report: () => reasons.push('overtaken'),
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
      report: () => received.push('overtaken'),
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

/** Keeps `count` messages for a group whose members are all in doubt. */
function hold(size: number, count: number) {
  const { runtime } = swarm(1);
  const rows = Array.from({ length: size }, (_, at) => ({ name: `w${at}` }) as Row);
  const state = { isInDoubt: true, checks: 0, sent: 0, reports: [] as string[] };
  const messages = new GroupMessages(runtime, {
    whyIncomplete: undefined,
    of: () => rows,
    outdated: {
      suspectsIn: () => (state.isInDoubt ? [] : undefined),
      hidesGroups: () => false,
      standingOf() {
        state.checks++;
        return 'unknown';
      },
    },
  });
  for (let number = 0; number < count; number++)
    messages.send('g', {
      bytes: 1,
      timeoutMs: 150,
      sendTo: (members) => (state.sent += members.length),
      missed: () => state.reports.push('missed'),
      report: () => state.reports.push('overtaken'),
      done: (why) => why && state.reports.push(why),
    });
  return { runtime, messages, state };
}

it("doesn't check a held member again for each message", () => {
  expect(hold(10, 20).state.checks).toBe(10);
});

it("sends a large backlog in parts, even beyond its messages' timeout", () => {
  const { runtime, messages, state } = hold(2_000, 500);
  state.isInDoubt = false;
  messages.flush();
  expect(state.sent).toBeLessThan(300_000);
  runtime.pass(2_000);
  expect([state.sent, state.reports, messages.isHolding]).toEqual([1_000_000, [], false]);
});

it("sends a name's casts in order if there's no room for them to wait", () => {
  const { runtime, messages, state } = hold(1, 1);
  const routed: number[] = [];
  const delivery = { hops: 0, deadline: runtime.now() + 150, timeoutMs: 150, replyTo: { replied() {} } };
  for (const number of [1, 2, 3]) {
    const body = { bytes: new Uint8Array(100 * 1024 * 1024) };
    const cast = Message.cast({ name: 'w0', pattern: 'p', body, envelope: undefined, from: 'a' }, delivery);
    messages.follow(cast, () => routed.push(number));
  }
  state.isInDoubt = false;
  messages.flush();
  expect([routed, state.reports]).toEqual([[1, 2, 3], ['overtaken']]);
});

/** Keeps all messages, because a search is running or the worker "x" is in doubt. `add` adds a member of "g" and "h". */
function keep(whyIncomplete: string | undefined) {
  const { runtime } = swarm(1);
  const rows = whyIncomplete ? [] : [{ name: 'x' } as Row];
  const received: number[] = [];
  const messages = new GroupMessages(runtime, {
    whyIncomplete,
    of: () => rows,
    outdated: {
      suspectsIn: () => [],
      hidesGroups: () => false,
      standingOf: (_, row) => (row.name === 'x' ? 'unknown' : row),
    },
  });
  const send = (group: string, number: number) =>
    messages.send(group, {
      bytes: 1,
      timeoutMs: 5_000,
      sendTo: (members) => members.forEach(() => received.push(number)),
      missed: () => expect.unreachable(),
      report: () => expect.unreachable(),
      done: () => expect.unreachable(),
    });
  const add = (name: string) => {
    rows.push({ name, groups: ['g', 'h'] } as unknown as Row);
    messages.memberSeen(rows.at(-1)!);
  };
  return { runtime, messages, received, send, add };
}

it.each(['searching', undefined])(
  'keeps the order across groups for a member that appears late (%s)',
  (why) => {
    const { runtime, received, send, add } = keep(why);
    send('g', 1);
    send('h', 2);
    add('a');
    send('h', 3);
    runtime.pass(200);
    expect(received).toEqual([1, 2, 3]);
  },
);

it('sends a large backlog to found members in parts', () => {
  const { runtime, received, send, add } = keep('searching');
  for (let number = 0; number < 1_000; number++) send('g', number);
  for (let at = 0; at < 600; at++) add(`w${at}`);
  runtime.pass(1);
  expect(received.length).toBe(250_000);
  runtime.pass(1_000);
  expect(received.length).toBe(600_000);
});

it('sends kept messages before a cast in the tick in which their member is found', () => {
  const { runtime, messages, received, send, add } = keep('searching');
  send('g', 1);
  add('a');
  const cast = Message.cast(
    { name: 'a', pattern: 'p', body: { bytes: new Uint8Array() }, envelope: undefined, from: 'a' },
    { hops: 0, deadline: runtime.now() + 150, timeoutMs: 150, replyTo: { replied() {} } },
  );
  messages.follow(cast, () => received.push(2));
  expect(received).toEqual([1, 2]);
});
