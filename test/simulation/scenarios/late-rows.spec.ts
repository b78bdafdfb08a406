// A move's source and target report it over separate links, so a third node can hear from the source long before the target.
import { expect, it } from 'vitest';
import { type Frame, FrameKind } from '../../../lib/protocol/frame.js';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';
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
