// Each node reports its rows over its own links, so news of a move or a grant can arrive in any order.
import { expect, it } from 'vitest';
import { type Frame, FrameKind } from '../../../lib/protocol/frame.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import { isUp, namesWhere } from '../harness/simulated-swarm.js';

/** Returns network options that stall a link for the time that `delayOf` gives a frame. */
function stalls(delayOf: (from: number, to: number, frame: Frame) => number | false) {
  let nextMs: number | false = false;
  return {
    loses(_random: unknown, from: { port: number }, to: { port: number }, frame: Frame): boolean {
      nextMs = delayOf(from.port, to.port, frame);
      return false;
    },
    latencyMs(): number {
      const ms = nextMs || 1;
      nextMs = false;
      return ms;
    },
  };
}

const isRowOf = (name: string, frame: Frame) =>
  frame.kind === FrameKind.LogBatch && JSON.stringify(frame).includes(`"${name}"`);

it("delivers every message if the source exits before the target's row arrives", async () => {
  let isStalling = false;
  const { swarm, host, third, send, call } = await startNotebook(
    {},
    stalls((from, to, frame) => isStalling && from === 7001 && to === 7002 && isRowOf(NAME, frame) && 500),
  );
  isStalling = true;
  const stopped = swarm.stop(host);
  const notes = Array.from({ length: 100 }, (_, index) => `${index}`);
  const replies = [];
  for (const data of notes) {
    if (Number(data) % 2 === 0) third.kernel.cast(NAME, { pattern: 'add', data });
    else replies.push(send('add', data));
    await swarm.advance(0.5);
  }
  await swarm.settle(Promise.all([stopped, ...replies]));
  expect(await call('read')).toEqual(['first', ...notes]);
});

it.each([
  ['this release', false],
  ['the latest release', true],
])("doesn't let a new node start a worker that has moved between two nodes of %s", async (_, isReleased) => {
  const name = namesWhere(
    1,
    (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001 && home(7001, 7002, 7003) === 7003,
  )[0]!;
  let isStalling = false;
  const { swarm, host, third } = await startNotebook(
    {},
    {
      isReleased: (index) => isReleased && index < 3,
      // The new node reads the target before the move, and the source after it.
      ...stalls((from, to, frame) => {
        if (!isStalling) return false;
        if (frame.kind === FrameKind.PrepareMove) return 50;
        if (frame.kind === FrameKind.LogRequest) return from === 7003 && to === 7000 && 200;
        return from === 7001 && to === 7003 && isRowOf(name, frame) && 900;
      }),
    },
  );
  await swarm.settle(third.kernel.register(name, 'Notebook', undefined, {}));
  isStalling = true;
  void swarm.stop(host);
  const { node, started } = swarm.boot(7003);
  await swarm.settle(started);
  const registered = outcomeOf(node.kernel.register(name, 'Notebook', undefined, {}));
  expect(await swarm.settle(registered)).toBe('ERR_SWARM_ALREADY_REGISTERED');
});

it("keeps a moved worker's name while its new host's log lags behind its heartbeats", async () => {
  let isLagging = false;
  const { swarm, host, successor, third } = await startNotebook(
    {},
    {
      loses: (_random, from, to, { kind }) =>
        isLagging &&
        from.port === 7001 &&
        to.port === 7002 &&
        (kind === FrameKind.LogBatch || kind === FrameKind.Snapshot),
    },
  );
  isLagging = true;
  await swarm.settle(swarm.stop(host));
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)).toBeDefined();
  isLagging = false;
  await swarm.advance(3_000);
  expect(swarm.visibleRow(third, NAME)?.node).toBe(successor.kernel.self.id);
});

it('frees the name of a worker that fell asleep after its move while new nodes keep joining', async () => {
  let isStalling = false;
  const { swarm, host, send } = await startNotebook(
    { isStored: true, idleMs: 300 },
    stalls((from, to, frame) => isStalling && from === 7000 && to === 7002 && isRowOf(NAME, frame) && 800),
  );
  isStalling = true;
  await swarm.settle(swarm.stop(host));
  let notes: unknown;
  void send('read').then((reply) => (notes = reply));
  for (let count = 0; count < 30; count++) {
    swarm.boot(undefined, { hosting: false });
    await swarm.advance(300);
  }
  expect(notes).toEqual(['first']);
});

it.each([
  ['hosts', true],
  ['clients', false],
])('finishes a join over a slow link while %s come and go', async (_, hosting) => {
  const { swarm } = await startNotebook(
    {},
    stalls((from, to) => from === 7000 && to === 7003 && 400),
  );
  const { node } = swarm.boot(7003);
  for (let count = 0; count < 10; count++) {
    const other = swarm.boot(undefined, { hosting }).node;
    await swarm.advance(150);
    void swarm.stop(other);
    await swarm.advance(150);
  }
  expect(isUp(node.kernel)).toBe(true);
});

it.each([
  [
    'row',
    (from: number, to: number, frame: Frame, name: string) =>
      from === 7001 && to === 7002 && isRowOf(name, frame),
  ],
  [
    'grant',
    (from: number, to: number, { kind }: Frame) =>
      from === 7000 && to === 7001 && kind === FrameKind.RegistrationResponse,
  ],
])(
  "doesn't grant a name again if its coordinator leaves while the first %s is on its way",
  async (_, isLate) => {
    const name = namesWhere(2, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7002)[1]!;
    const { swarm, host, successor, third } = await startNotebook(
      {},
      stalls((from, to, frame) => isLate(from, to, frame, name) && 500),
    );
    const register = ({ kernel }: typeof host) =>
      outcomeOf(kernel.registerLocal(name, workerType('Session'), {}).then(() => 'registered'));
    const first = register(successor);
    await swarm.advance(20);
    void swarm.stop(host, 2_000);
    await swarm.advance(20);
    const outcomes = await swarm.settle(Promise.all([first, register(third)]));
    expect(outcomes.toSorted()).toEqual(['ERR_SWARM_ALREADY_REGISTERED', 'registered']);
  },
);

it('grants the names of a coordinator that restarts before its grants are read', async () => {
  const names = namesWhere(3, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7002);
  let isStalling = false;
  const { swarm, host, successor, third } = await startNotebook(
    {},
    stalls(
      (from, to, { kind }) =>
        isStalling && from === 7002 && to === 7001 && kind === FrameKind.TombstoneQuery && 1_000,
    ),
  );
  await swarm.settle(successor.kernel.registerLocal(names[1]!, workerType('Session'), {}));
  isStalling = true;
  await swarm.settle(swarm.stop(host));
  isStalling = false;
  await swarm.settle(swarm.boot(7000, { hosting: false }).started);
  expect(await swarm.settle(outcomeOf(third.kernel.locate(names[2]!, {})))).toBeUndefined();
});

it("doesn't start a leaving node's new worker again while that node's log is lagging", async () => {
  const name = namesWhere(2, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7002)[1]!;
  const { swarm, host, third } = await startNotebook(
    {},
    stalls((_from, _to, { kind }) => kind === FrameKind.PrepareMove && 100),
  );
  const { logPublisher } = partsOf(host);
  logPublisher['senders'].get(third.kernel.self.id)!.linkFull();
  host.runtime.after(500, () => logPublisher.linkDrained(third.kernel.self.id));
  await swarm.settle(host.kernel.register(name, 'Notebook', undefined, {}));
  void swarm.stop(host);
  await swarm.advance(2);
  const registered = outcomeOf(third.kernel.register(name, 'Notebook', undefined, {}));
  expect(await swarm.settle(registered)).toBe('ERR_SWARM_ALREADY_REGISTERED');
});

it("wakes a moved worker that fell asleep before its source's release arrived", async () => {
  let isStalling = false;
  const { swarm, host, third } = await startNotebook(
    { isStored: true, idleMs: 300 },
    stalls((from, to, frame) => isStalling && from === 7000 && to === 7002 && isRowOf(NAME, frame) && 800),
  );
  isStalling = true;
  await swarm.settle(swarm.stop(host));
  const reply = third.kernel.call(NAME, { pattern: 'read', data: 0, timeoutMs: 3_000, chain: [] });
  expect(await swarm.settle(outcomeOf(reply))).toEqual(['first']);
});

it("keeps a temporary worker's name if its source exits before the target's row arrives", async () => {
  let isStalling = false;
  const { swarm, host, call } = await startNotebook(
    { supervision: { restart: 'temporary', maxRestarts: 0, withinMs: 1 } },
    stalls((from, to, frame) => isStalling && from === 7001 && to === 7002 && isRowOf(NAME, frame) && 900),
  );
  isStalling = true;
  await swarm.settle(swarm.stop(host));
  await swarm.advance(400);
  expect(partsOf(swarm.nodes[2]!).index.get(NAME)).toBeDefined();
  expect(await call('read')).toEqual(['first']);
});

it("restarts a worker in place while its new owner is waiting for a slow node's rows", async () => {
  const name = namesWhere(
    1,
    (home) => home(7000, 7001, 7002) === 7000 && home(7000, 7001, 7002, 7003) === 7003,
  )[0]!;
  let isSlow = true;
  const { swarm, host, third, until } = await startNotebook(
    { isReplicated: true },
    {
      loses: (_random, from, to, { kind }) =>
        isSlow && from.port === 7003 && to.port === 7002 && kind === FrameKind.LogRequest,
    },
  );
  const send = (pattern: string, data?: string) =>
    swarm.settle(third.kernel.call(name, { pattern, data, timeoutMs: 5_000, chain: [] }));
  await swarm.settle(third.kernel.register(name, 'Notebook', undefined, {}));
  await send('add', 'first');
  const { node } = swarm.boot(7003);
  await swarm.advance(1_000);
  expect(await swarm.settle(third.kernel.restart(name))).toBe(true);
  expect([await send('read'), swarm.visibleRow(third, name)?.node]).toEqual([['first'], host.kernel.self.id]);
  isSlow = false;
  await until(() => swarm.visibleRow(third, name)?.node === node.kernel.self.id);
  expect(await send('read')).toEqual(['first']);
});
