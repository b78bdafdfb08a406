import { expect, it } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import {
  type RequestKind,
  StoreRequests,
} from '../../../../../lib/kernel/durability/connection/store-requests.js';
import { MAX_BATCH_BYTES, StoreError } from '../../../../../lib/stores/index.js';

interface Request {
  readonly name: string;
  readonly label: string;
}

const FILLS_A_BATCH = { requestBytes: () => MAX_BATCH_BYTES };

/** Returns a queue whose statements take a second, and reply with the labels of their requests. */
function queueOf(kind?: RequestKind<Request, string>) {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  const database = { isDown: false, locked: '', statements: [] as string[] };
  const send = async (requests: readonly Request[]): Promise<Array<string | StoreError>> => {
    const labels = requests.map(({ label }) => label);
    database.statements.push(labels.join());
    await new Promise<void>((resolve) => void runtime.after(1_000, resolve));
    if (database.isDown) throw new StoreError('the database', 'save', labels, new Error('down'));
    return labels.map((label) =>
      label === database.locked
        ? new StoreError('the database', 'save', [label], new Error('locked'), 'locked')
        : label,
    );
  };
  const queue = new StoreRequests<Request, string>(runtime, send, kind);
  /** The first character of a label is the name. */
  const add = (label: string, options?: Parameters<typeof queue.add>[1]): Promise<string> =>
    queue.add({ name: label[0]!, label }, options).catch((error: Error) => error.message);
  return { queue, database, add, advance: (ms: number) => scheduler.advance(ms) };
}

it('sends the requests for one name in order, one statement after another', async () => {
  const { database, add, advance } = queueOf();
  for (const label of ['a1', 'b1', 'a2', 'a3']) void add(label);
  await advance(500);
  void add('a4');
  await advance(400);
  expect(database.statements).toEqual(['a1,b1']);
  await advance(5_000);
  expect(database.statements).toEqual(['a1,b1', 'a2', 'a3', 'a4']);
});

it.each([
  ['holds a smaller statement briefly behind a large one', 'abcdefgh', 'xy', [], ['x,y']],
  ['sends a held statement once it is as large', 'abcdefgh', 'stuvwxyz', ['s,t,u,v,w,x,y,z'], []],
  ['holds nothing behind a small statement', 'abcdefg', 'xy', ['x'], []],
])('%s', async (_, running, later, sentEarly, sentLate) => {
  const { database, add, advance } = queueOf();
  for (const label of running) void add(label);
  for (const label of later) {
    await advance(1);
    void add(label);
  }
  await advance(1);
  expect(database.statements.splice(1)).toEqual(sentEarly);
  await advance(50);
  expect(database.statements.splice(1)).toEqual(sentLate);
});

it('shares a read that is still waiting, but not one that has been sent', async () => {
  const { add, advance } = queueOf({ isRead: true });
  const replies = [add('a1'), add('a2')];
  await advance(500);
  replies.push(add('a3'));
  await advance(1_100);
  expect(await Promise.all(replies)).toEqual(['a1', 'a1', 'a3']);
});

it('prefers recently awaited requests behind a backlog, and keeps a share for the oldest', async () => {
  const { queue, database, add, advance } = queueOf(FILLS_A_BATCH);
  for (const label of 'abcdefghijklmnop') void add(label);
  void add('z', { isOverdue: true });
  await advance(500);
  queue.prefer('e');
  await advance(10_000);
  expect(database.statements.join('')).toBe('abeponmlkjihcgfdz');
});

it('drops a request that is no longer wanted, and sends the next one for its name', async () => {
  const { database, add, advance } = queueOf();
  const assertWanted = (): never => {
    throw new Error('canceled');
  };
  const replies = [add('a1', { assertWanted }), add('a2')];
  await advance(1_100);
  expect([await Promise.all(replies), database.statements]).toEqual([['canceled', 'a2'], ['a2']]);
});

it('fails the requests that a failed statement left behind, but not later ones', async () => {
  const { database, add, advance } = queueOf(FILLS_A_BATCH);
  database.isDown = true;
  const replies = ['a', 'b', 'c1', 'c2'].map((label) => add(label));
  await advance(500);
  replies.push(add('c3'));
  await advance(600);
  database.isDown = false;
  await advance(1_000);
  expect(await Promise.all(replies)).toEqual([
    ...Array.from('abcc', (name) => `the database could not save "${name}": down`),
    'c3',
  ]);
});

it("names only a request's own worker if its batch fails", async () => {
  const { database, add, advance } = queueOf();
  database.isDown = true;
  const replies = [add('a'), add('b')];
  await advance(1_500);
  expect(database.statements).toEqual(['a,b']);
  expect(await Promise.all(replies)).toEqual([
    'the database could not save "a": down',
    'the database could not save "b": down',
  ]);
});

it('repeats only the request whose row was locked', async () => {
  const { database, add, advance } = queueOf();
  database.locked = 'a';
  const replies = [add('a'), add('b')];
  await advance(1_500);
  database.locked = '';
  await advance(5_000);
  expect([await Promise.all(replies), database.statements]).toEqual([
    ['a', 'b'],
    ['a,b', 'a'],
  ]);
});

it('fails a request whose row stays locked, and stops sending it', async () => {
  const { database, add, advance } = queueOf();
  database.locked = 'a';
  const reply = add('a');
  await advance(10_000);
  database.statements.length = 0;
  await advance(10_000);
  expect(database.statements).toEqual([]);
  expect(await reply).toContain('locked');
});
