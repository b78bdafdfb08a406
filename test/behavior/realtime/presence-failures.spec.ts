// Presence through moves, crashes, and partitions.
import { setImmediate as nextTick } from 'node:timers/promises';
import { MessagePattern } from '@nestjs/microservices';
import { describe, expect, it, vi } from 'vitest';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import {
  PayloadTooLargeError,
  Presence,
  type Seat,
  ShuttingDownError,
  type SwarmModuleOptions,
  SwarmPresence,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { presenceOf } from '../../../lib/nest/presence/node-presence.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { eventually } from '../../support/eventually.js';
import { seeds } from '../../support/seeds.js';
import { Board, textOf, watchMembers } from '../support/boards.js';
import { startCluster } from '../support/readers.js';
import { TappedStore } from '../support/tapped-store.js';

const PATIENT = { timeoutMs: PATIENCE_MS };

/** Starts a board on node 0, with a member on each node, and a watcher on the last. */
async function startBoard(nodes: number, options: SwarmModuleOptions = {}) {
  const started = await startCluster(nodes, [Board], options);
  const name = started.nameOn(0);
  const board = (node: number) => started.registry(node).ref(name, Board);
  const seats = ['ann', 'bob', 'cat'].slice(0, nodes).map((user, node) => board(node).enter(user, 0));
  const view = watchMembers(board(nodes - 1));
  const advance = (ms: number) => started.cluster.advance(ms, PATIENT);
  const log = async (node: number) => (await board(node).call('read')).log.toSorted();
  await advance(0);
  return { ...started, board, seats, view, advance, log };
}

describe.each([
  ['replicas', () => ({})],
  ['a store', () => ({ store: memoryStore() })],
])('with %s', (_, options) => {
  it.each(['kill', 'stop'] as const)(
    "only the members of the worker's node leave after %s()",
    async (how) => {
      const { cluster, seats, view, advance, log, errors } = await startBoard(3, options());
      expect(view.last).toBe('ann:0 bob:0 cat:0');
      const ending = cluster[how](0);
      seats[1]!.update(1);
      await ending;
      await advance(0);
      expect(view.last).toBe('ann:0 bob:1 cat:0');
      await advance(5_000);
      expect(view.last).toBe('bob:1 cat:0');
      await advance(60_000);
      expect([...view.flickersOf('bob'), ...view.flickersOf('cat')]).toEqual([]);
      expect(await log(1)).toEqual(['+ann', '+bob', '+cat', '-ann']);
      expect(await seats[0]!.ended).toBeInstanceOf(ShuttingDownError);
      expect(errors).toEqual([]);
    },
  );

  it.each(seeds(1))('random changes and node failures leave the right members (seed %i)', async (seed) => {
    const { cluster, registry, swarm, errors } = await startCluster(5, [Board], options());
    const random = seededRandom(seed);
    const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!;
    const board = (node: number) => registry(node).ref(`board-${seed}`, Board);
    let nodes = [0, 1, 2, 3, 4];
    const views = nodes.map((node) => watchMembers(board(node)));
    const present = new Map<string, { node: number; data: number; seat: Seat<number> }>();
    await cluster.advance(0, PATIENT);
    for (let round = 0; round < 3; round++) {
      const failsAt = Math.floor(random() * 40);
      const host = nodes.find((node) => swarm(node).self.id === board(node).node)!;
      let failing: Promise<void> | undefined;
      for (let step = 0; step < 40; step++) {
        const [user, member] = pick([...present]) ?? [];
        const [node, roll] = [pick(nodes), random()];
        if (step === failsAt) {
          const victim = roll < 0.7 ? host : node;
          // A third crash would be reported as a crash loop.
          failing = cluster[round === seed % 3 ? 'stop' : 'kill'](victim);
          nodes = nodes.filter((other) => other !== victim);
          for (const [lost, seated] of present) if (seated.node === victim) present.delete(lost);
        } else if (!member || roll < 0.4) {
          const name = `${round}.${step}`;
          present.set(`u${name}`, { node, data: 0, seat: board(node).enter(`u${name}`, 0) });
        } else if (roll < 0.6) {
          member.seat.leave();
          present.delete(user!);
        } else member.seat.update((member.data = step));
        for (let ticks = random() * 5; ticks > 1; ticks--) await nextTick();
      }
      await failing;
      await cluster.advance(5_000, PATIENT);

      const expected = textOf(Array.from(present, ([user, { data }]) => ({ id: '', user, data })));
      const { log, people } = await board(nodes[0]!).call('read');
      expect(people).toBe(expected);
      for (const node of nodes) {
        expect(views[node]!.last).toBe(expected);
        expect([...present.keys()].flatMap((user) => views[node]!.flickersOf(user))).toEqual([]);
      }
      for (const user of new Set([...log.map((line) => line.slice(1)), ...present.keys()]))
        expect(log.filter((line) => line.slice(1) === user)).toEqual(
          present.has(user) ? [`+${user}`] : [`+${user}`, `-${user}`],
        );
    }
    expect(errors).toEqual([]);
  });

  it('a partition ends with all members', async () => {
    const { cluster, seats, view, advance, board, swarm } = await startBoard(3, options());
    const cutOff = watchMembers(board(0));
    for (const node of [1, 2]) cluster.cut(0, node);
    await eventually(() => expect(board(2).node).toBeOneOf([swarm(1).self.id, swarm(2).self.id]));
    await advance(10_000);
    expect(view.last).toBe('bob:0 cat:0');
    await board(1).call('write', 'kept');
    seats[0]!.update(1);

    cluster.heal();
    await eventually(() => expect([view.last, cutOff.last]).toEqual(Array(2).fill('ann:1 bob:0 cat:0')));
    await advance(60_000);
    expect([...view.flickersOf('bob'), ...cutOff.flickersOf('ann')]).toEqual([]);
    // The side that only saw members leave must not win.
    const { log, people } = await board(0).call('read');
    expect(log.slice(3)).toEqual(['-ann', 'kept', '+ann']);
    expect(people).toBe('ann:1 bob:0 cat:0');
  });
});

it('removes the members of a crashed node, and closes its channel', async () => {
  const { cluster, seats, view, advance, log, allClosed } = await startBoard(3);
  await cluster.kill(1);
  await advance(5_000);
  expect(view.last).toBe('ann:0 cat:0');
  view.stop();
  for (const seat of seats) seat.leave();
  await allClosed(0, 2);
  await advance(0);
  expect(await log(0)).toEqual(['+ann', '+bob', '+cat', '-ann', '-bob', '-cat']);
});

it('keeps a member whose join is lost in a crash, and removes one whose node is lost with it', async () => {
  const { cluster, view, advance, board, log } = await startBoard(3);
  board(0).cast('hang');
  board(1).enter('dan', 0);
  board(0).enter('eve', 0);
  await eventually(() => expect(view.last).toBe('ann:0 bob:0 cat:0 dan:0 eve:0'));
  await cluster.kill(0);
  await advance(5_000);
  expect(view.last).toBe('bob:0 cat:0 dan:0');
  expect(view.flickersOf('dan')).toEqual([]);
  expect(await log(1)).toEqual(['+ann', '+bob', '+cat', '+dan', '-ann']);
});

it('delivers a leave that is made during a failover', async () => {
  const { cluster, seats, view, advance } = await startBoard(3);
  const killing = cluster.kill(0);
  seats[1]!.leave();
  await killing;
  await advance(0);
  expect(view.last).toBe('ann:0 cat:0');
});

it("ignores a member's earlier connection on another node", async () => {
  const { cluster, view, advance, board, log } = await startBoard(3);
  const enter = (node: number, epoch: number) =>
    presenceOf(board(node)).enter('dan', epoch, { id: 'tab', epoch });
  const silent = enter(1, 1);
  await advance(0);
  const current = enter(2, 2);
  expect(await silent.ended).toBeUndefined();
  expect(await enter(1, 0).ended).toBeUndefined();
  await advance(60_000);
  expect(view.last).toBe('ann:0 bob:0 cat:0 dan:2');
  expect(view.flickersOf('dan')).toEqual([]);

  // The earlier connection would otherwise bring it back with the next activation.
  current.leave();
  await cluster.stop(0);
  await advance(60_000);
  expect(view.last).toBe('bob:0 cat:0');
  expect((await log(1)).filter((line) => line.endsWith('dan'))).toEqual(['+dan', '-dan']);
});

it("fails a node's seats if their changes exceed maxPayloadBytes", async () => {
  const { board, view, advance } = await startBoard(2, { maxPayloadBytes: 65_536 });
  const other = watchMembers(board(0));
  const seats = Array.from({ length: 100 }, () => board(1).enter('x'.repeat(1_000), 0));
  expect(await seats[0]!.ended).toBeInstanceOf(PayloadTooLargeError);
  await advance(5_000);
  expect(view.end).toBeInstanceOf(PayloadTooLargeError);
  expect(other.last).toBe('ann:0');
});

it('reports no lost state if only members differ between the sides of a partition', async () => {
  @SwarmWorker()
  class Lobby {
    @SwarmPresence() readonly people = new Presence<number, string>();
    @SwarmState() private count = 0;

    @MessagePattern('add')
    add() {
      return ++this.count;
    }
  }
  const { cluster, registry, swarm, nameOn } = await startCluster(2, [Lobby]);
  const name = nameOn(0);
  const lobbies = [0, 1].map((node) => registry(node).ref(name, Lobby));
  const events: string[] = [];
  for (const node of [0, 1]) swarm(node).events$.subscribe(({ type }) => events.push(type));
  const views = lobbies.map(watchMembers);
  for (const [node, lobby] of lobbies.entries()) lobby.enter(`user${node}`, 0);
  await cluster.advance(0, PATIENT);
  cluster.cut(0, 1);
  await eventually(() => expect(lobbies[1]!.node).toBe(swarm(1).self.id));
  await cluster.advance(10_000, PATIENT);
  expect(views.map(({ last }) => last)).toEqual(['user0:0', 'user1:0']);
  await lobbies[0]!.call('add');

  cluster.heal();
  await eventually(() => expect(views.map(({ last }) => last)).toEqual(Array(2).fill('user0:0 user1:0')));
  expect(await lobbies[1]!.call('add')).toBe(2);
  expect(events).not.toContain('state-lost');
});

it('keeps the saved members while the class has no presence, until they are listed in removedFields', async () => {
  const store = new TappedStore();
  async function deployWithoutPresence(removedFields: string[]) {
    @SwarmWorker({ type: 'Board', removedFields })
    class Earlier {
      @SwarmState() private readonly log: string[] = [];

      @MessagePattern('write')
      write() {
        this.log.push('earlier');
      }
    }
    const { cluster, registry } = await startCluster(1, [Earlier], { store: store.backend });
    await registry(0).existing(name, Earlier).call('write');
    await cluster.close();
  }
  const first = await startBoard(1, { store: store.backend });
  const { name } = first.board(0);
  await first.cluster.close();
  await deployWithoutPresence([]);

  const { cluster, registry } = await startCluster(1, [Board], { store: store.backend });
  const board = registry(0).existing(name, Board);
  board.enter('bob', 0);
  await cluster.advance(0, PATIENT);
  await cluster.advance(5_000, PATIENT);
  expect((await board.call('read')).log).toEqual(['+ann', 'earlier', '+bob', '-ann']);
  await cluster.close();
  expect(store.rows.get(name)!.state).toContain('swarm.members');
  await deployWithoutPresence(['@swarm.members']);
  expect(store.rows.get(name)!.state).not.toContain('swarm.members');
});

it.each([false, true])(
  'sends no statement for a move of a cursor (linearizable: %s)',
  async (linearizable) => {
    const store = new TappedStore();
    const { board, seats, view, advance } = await startBoard(2, { store: store.backend, linearizable });
    const { name } = board(0);
    const spies = (['claim', 'read', 'save'] as const).map((method) => vi.spyOn(store.backend, method));
    const statements = () =>
      spies
        .flatMap(({ mock }) => mock.calls as unknown[])
        .filter((args) => JSON.stringify(args).includes(name));
    for (const spy of spies) spy.mockClear();
    for (let x = 1; x <= 3; x++) {
      for (const seat of seats) seat.update(x);
      await advance(0);
    }
    expect(view.last).toBe('ann:3 bob:3');
    expect(statements()).toEqual([]);
    seats[1]!.leave();
    await advance(0);
    expect(statements()).toHaveLength(1);
  },
);
