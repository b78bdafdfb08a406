// Group messages reach the members that aren't running, after a crash and after a full cluster restart.
import { MessagePattern } from '@nestjs/microservices';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  SwarmCluster,
  SwarmGroups,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmWorker,
  type SwarmWorkerOptions,
  type WorkerContext,
} from '../../../lib/index.js';
import { WorkerStore } from '../../../lib/stores/index.js';
import { GROUP, Groups } from '../guarantees/groups.js';
import { type Node, World, type WorldOptions } from '../guarantees/world.js';

const MEMBERS = 6;

class Site {
  /** These three apply to the nodes that boot next. */
  isReleased = false;
  options: SwarmWorkerOptions = {};
  moduleOptions: SwarmModuleOptions = {};
  readonly groups: Groups = new Groups(
    { groups: 'added', start: '800', build: 'current' },
    () => this.world.now,
    10_000,
  );
  readonly world: World;

  constructor(options: Partial<WorldOptions>) {
    this.world = new World({
      ...{
        seed: 1,
        latencyMs: 4,
        hasStore: true,
        hasStorePeers: false,
        hasDatabaseLinks: false,
        debug: false,
      },
      isReleased: () => this.isReleased,
      moduleOptions: () => this.moduleOptions,
      providers: (node) => this.groups.providersFor(node, this.options),
      booted: () => undefined,
      resumed: () => undefined,
      ...options,
    });
  }

  get database() {
    return this.world['database'];
  }

  /** Resolves as soon as the application has bootstrapped. */
  async boot(): Promise<Node> {
    void this.world.boot();
    const node = this.world.alive.at(-1)!;
    while (!node.app) await this.world.sleep(1);
    return node;
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.world.alive.map((node) => this.world.stop(node)));
  }

  /** Leaves the members in the store, behind `others` workers that are in no group. */
  async store(others = 0): Promise<void> {
    await this.groups.create(await this.boot());
    await this.stopAll();
    const { table } = this.database;
    for (let at = 0; at < others; at++)
      table.set(`a-${at}`, { ...table.get('member-0'), name: `a-${at}`, groups: '[]', dueAt: null });
  }

  /** Sends rounds while the members wake, and expects each to get all of them in order. */
  async expectReached(node: Node): Promise<void> {
    const rounds = [];
    for (let gapMs = 1; gapMs < 2_000; gapMs *= 2) {
      rounds.push(this.groups.send(node));
      await this.world.sleep(gapMs);
    }
    const errors = (await Promise.all(rounds)).flat().map(String);
    expect([...errors, ...this.groups.dropped, ...this.groups.violations(true)]).toEqual([]);
  }
}

function withSite(work: (site: Site) => Promise<void>, options: Partial<WorldOptions> = {}): Promise<void> {
  const site = new Site(options);
  return site.world.run(() => work(site));
}

const runningOn = ({ app, library }: Node): number =>
  [...app!.get(library.SwarmRegistry).registered({ group: GROUP })].length;
const membersOn = ({ app }: Node): number => app!.get(SwarmGroups).members(GROUP).length;

afterEach(() => void vi.restoreAllMocks());

it.each([5, 400])('waits for the members of a node that crashed %i ms ago', (agoMs) =>
  withSite(
    async (site) => {
      const [sender, victim] = [await site.boot(), await site.boot()];
      await site.world.sleep(2_000);
      await site.groups.create(sender);
      site.world.crash(victim);
      await site.world.sleep(agoMs);
      expect(membersOn(sender)).toBe(MEMBERS);
      const reached = site.expectReached(sender);
      await site.world.sleep(300);
      expect(runningOn(sender)).toBeLessThan(MEMBERS);
      await reached;
    },
    { hasStore: false },
  ),
);

it("doesn't let starting members wait for each other", async () => {
  const errors: string[] = [];
  const providers = (node: Node) => {
    @SwarmWorker()
    class Peer {
      async onWorkerStart(worker: WorkerContext): Promise<void> {
        await worker.join(GROUP);
        await node.sleep(10);
        for (const { member, error } of await node.app!.get(SwarmGroups).multiCallSettled(GROUP, 'hello'))
          errors.push(`${worker.name} to ${member.name}: ${error?.name}`);
        await node.sleep(10);
      }
    }
    return [Peer];
  };
  await withSite(
    async (site) => {
      const registry = (await site.boot()).app!.get(SwarmRegistry);
      await Promise.all(['a', 'b'].map((name) => registry.register(name, 'Peer')));
    },
    { hasStore: false, providers },
  );
  expect(errors.sort()).toEqual(['a to b: NodeUnavailableError', 'b to a: NodeUnavailableError']);
});

describe('after a full restart', () => {
  describe.each([
    ['this release', {}],
    ['the latest release', { isReleased: true }],
    ['a class with idleMs', { options: { idleMs: 60_000 } }],
  ])('with rows of %s', (_, before) => {
    const store = async (site: Site): Promise<void> => {
      await Object.assign(site, before).store(2_500);
      Object.assign(site, { isReleased: false, options: {} });
    };

    it('wakes the members, and no other worker', () =>
      withSite(async (site) => {
        await store(site);
        const node = await site.boot();
        await site.world.sleep(3_000);
        expect([runningOn(node), node.app!.get(SwarmRegistry).count()]).toEqual([MEMBERS, MEMBERS]);
      }));

    it.each([0, 1])('delivers the first messages of node %i', (sender) =>
      withSite(async (site) => {
        await store(site);
        await site.expectReached(await [site.boot(), site.boot()][sender]!);
      }),
    );

    it('reads only one page of the other workers the next time', () =>
      withSite(async (site) => {
        await store(site);
        await site.boot();
        await site.world.sleep(6_000);
        await site.stopAll();
        const scan = vi.spyOn(WorkerStore.prototype, 'scan');
        await site.expectReached(await site.boot());
        expect(scan).toHaveBeenCalledTimes(1);
      }));
  });

  it('finds the members that a rolling upgrade has only moved', () =>
    withSite(async (site) => {
      site.isReleased = true;
      await site.store(2_500);
      const old = await site.boot();
      const registry = old.app!.get(old.library.SwarmRegistry);
      for (const name of site.groups.handled.keys()) await registry.registerOrGet(name, 'Member');
      site.isReleased = false;
      const node = await site.boot();
      await site.world.stop(old);
      await site.world.sleep(1_000);
      site.world.crash(node);
      await site.expectReached(await site.boot());
    }));

  it('reaches the members beside a node of the latest release', () =>
    withSite(async (site) => {
      site.isReleased = true;
      await site.store();
      await site.boot();
      site.isReleased = false;
      await site.expectReached(await site.boot());
    }));

  it('scans again if the members that it found had no time to wake', () =>
    withSite(async (site) => {
      await Object.assign(site, { isReleased: true }).store(2_500);
      site.isReleased = false;
      await (await site.boot()).app!.get(SwarmCluster).settled();
      await site.stopAll();
      await site.expectReached(await site.boot());
    }));

  it('finds the members of a class that has gained idleMs and lost it again', () =>
    withSite(async (site) => {
      await site.store(2_500);
      for (const options of [{}, { idleMs: 2_000 }]) {
        await Object.assign(site, { options }).boot();
        await site.world.sleep(10_000);
        await site.stopAll();
      }
      site.options = {};
      await site.expectReached(await site.boot());
    }));

  it('wakes a worker for its reminder before a crowd of members, and then reads none of them', () =>
    withSite(async (site) => {
      await site.store();
      const { table } = site.database;
      const copy = (name: string, more = {}) =>
        table.set(name, { ...table.get('member-0'), name, registration: name, ...more });
      for (let at = 0; at < 500; at++) copy(`crowd-${at}`);
      copy('reminded', { groups: '[]', dueAt: new Date(0) });
      const node = await site.boot();
      await site.world.sleep(2_500);
      expect(node.app!.get(SwarmRegistry).whereis('reminded')).toBeDefined();
      await node.app!.get(SwarmRegistry).unregister('reminded');
      await site.world.sleep(15_000);
      expect(runningOn(node)).toBe(500 + MEMBERS);
      const due = vi.spyOn(WorkerStore.prototype, 'due');
      const members = vi.spyOn(WorkerStore.prototype, 'members');
      await site.world.sleep(60_000);
      expect([due.mock.settledResults.flatMap(({ value }) => value ?? []), members.mock.calls]).toEqual([
        [],
        [],
      ]);
    }));

  it('finds the members that were saved during a rollback', () =>
    withSite(
      async (site) => {
        await site.store(2_500);
        for (const isReleased of [false, true, false]) {
          site.isReleased = isReleased;
          const node = await site.boot();
          await site.world.sleep(5_000);
          await site.expectReached(node);
          await site.stopAll();
        }
        const scan = vi.spyOn(WorkerStore.prototype, 'scan');
        await site.expectReached(await site.boot());
        expect(scan).toHaveBeenCalledTimes(1);
      },
      // Only then does a simulated node list itself in the store.
      { hasDatabaseLinks: true },
    ));

  it('reaches the members from a node without a store, also if it outlives their hosts', () =>
    withSite(async (site) => {
      await site.store();
      const host = await site.boot();
      site.moduleOptions = { store: undefined, node: { name: 'client', hosting: false } };
      const client = await site.boot();
      site.moduleOptions = {};
      await site.expectReached(client);
      await site.world.stop(host);
      await site.boot();
      await site.world.sleep(100);
      await site.expectReached(client);
    }));

  it('reports that members are missing while the store is down', () =>
    withSite(async (site) => {
      await site.store();
      site.database.isAway = true;
      site.moduleOptions = { callTimeoutMs: 5_000 };
      const node = await site.boot();
      const [error] = await site.groups.send(node);
      expect(String(error)).toMatch(/CallTimeoutError.*members may be missing.*refused/);
      expect(site.groups.dropped).toEqual([GROUP]);
      const round = site.groups.send(node);
      site.database.isAway = false;
      expect([...(await round), ...site.groups.violations(true)]).toEqual([]);
    }));

  it('keeps scanning a slow store', () =>
    withSite(async (site) => {
      site.isReleased = true;
      await site.store();
      site.isReleased = false;
      const scan = vi.spyOn(WorkerStore.prototype, 'scan').mockImplementation(async () => {
        await site.world.sleep(6_000);
        throw new Error('too slow');
      });
      const node = await site.boot();
      await site.world.sleep(60_000);
      scan.mockRestore();
      await site.world.sleep(10_000);
      await site.expectReached(node);
    }));

  it('reaches the marked members of a store that it may not scan, and warns about others', () =>
    withSite(async (site) => {
      await site.store();
      vi.spyOn(WorkerStore.prototype, 'scan').mockRejectedValue(new Error('permission denied'));
      await site.expectReached(await site.boot());
      expect(site.world.story.join()).toContain('permission denied. Group members');
    }));

  it('forgets members that are deleted before they wake', () =>
    withSite(async (site) => {
      await site.store();
      const node = await site.boot();
      await node.app!.get(SwarmCluster).settled();
      expect([membersOn(node), node.app!.get(SwarmGroups).groups()]).toEqual([MEMBERS, [GROUP]]);
      await node.app!.get(SwarmRegistry).unregister('member-0');
      expect(membersOn(node)).toBe(MEMBERS - 1);
      site.database.table.delete('member-1');
      await site.world.sleep(3_000);
      expect(membersOn(node)).toBe(MEMBERS - 2);
    }));

  it('leaves a worker asleep that has left its group', () =>
    withSite(async (site) => {
      await site.store();
      await (await site.boot()).app!.get(SwarmGroups).leave(GROUP, 'member-0');
      await site.stopAll();
      const { app } = await site.boot();
      await site.world.sleep(3_000);
      expect(app!.get(SwarmRegistry).count()).toBe(MEMBERS - 1);
    }));

  it('wakes the members of a class that has gained idleMs, and keeps them awake', () =>
    withSite(async (site) => {
      await site.store();
      site.options = { idleMs: 2_000 };
      const node = await site.boot();
      await site.world.sleep(10_000);
      const claim = vi.spyOn(WorkerStore.prototype, 'claim');
      await site.world.sleep(10_000);
      expect([membersOn(node), claim.mock.calls]).toEqual([MEMBERS, []]);
    }));
});

it('keeps a stored member that has exceeded maxRestarts', () =>
  withSite(async (site) => {
    site.options = { maxRestarts: 0 };
    const node = await site.boot();
    await site.groups.create(node);
    node.app!.get(SwarmGroups).publish(GROUP, 'fail');
    await site.world.sleep(20);
    expect(runningOn(node)).toBe(0);
    // A failure discards the handler's changes.
    expect(site.groups.dropped.splice(0)).toHaveLength(MEMBERS);
    await site.expectReached(node);
  }));

it('keeps the members that fall asleep on an old node while their class loses idleMs', () =>
  withSite(async (site) => {
    site.options = { idleMs: 5_000 };
    const old = await site.boot();
    await site.groups.create(old);
    site.options = {};
    const node = await site.boot();
    await site.world.sleep(20_000);
    await site.world.stop(old);
    await site.expectReached(node);
  }));

it('reports a publish whose changes a crash has lost before they were saved', () =>
  withSite(async (site) => {
    const [sender, victim] = [await site.boot(), await site.boot()];
    await site.world.sleep(2_000);
    await site.groups.create(sender);
    site.database.isAway = true;
    const round = site.groups.send(sender);
    await site.world.sleep(100);
    site.world.crash(victim);
    site.database.isAway = false;
    await round;
    expect(site.groups.dropped).toEqual([GROUP]);
  }));

it.each([true, false])('confirms a publish that stops its members (with a store: %s)', (hasStore) =>
  withSite(
    async (site) => {
      const [sender] = [await site.boot(), await site.boot()];
      await site.world.sleep(2_000);
      await site.groups.create(sender);
      await site.groups.send(sender);
      sender.app!.get(SwarmGroups).publish(GROUP, 'stop');
      await site.world.sleep(1_000);
      expect(membersOn(sender)).toBe(0);
      await site.stopAll();
      expect(site.groups.dropped).toEqual([]);
    },
    { hasStore },
  ),
);

it('waits for the members of a node that lost its power before the sender joined', () =>
  withSite(
    async (site) => {
      const [first, , victim] = [await site.boot(), await site.boot(), await site.boot()];
      await site.world.sleep(2_000);
      await site.groups.create(first);
      await site.world.sleep(100);
      void site.world.isolate([victim], 60_000);
      site.world.crash(victim);
      const sender = await site.boot();
      expect(membersOn(sender)).toBeLessThan(MEMBERS);
      await site.expectReached(sender);
    },
    { hasStore: false },
  ));

describe('a publisher that shuts down', () => {
  it.each([
    ['a running member that hangs', { isStarting: false, handlerMs: 20_000, reported: [GROUP] }],
    ['a starting member that hangs', { isStarting: true, handlerMs: 20_000, reported: ['slow'] }],
    ['a prompt member', { isStarting: false, handlerMs: 100, reported: [] }],
  ])(
    'exits soon, and reports only what is unconfirmed, with %s',
    (_, { isStarting, handlerMs, reported }) => {
      let handled = 0;
      const providers = (node: Node) => {
        @SwarmWorker()
        class Slow {
          async onWorkerStart(worker: WorkerContext): Promise<void> {
            await worker.join(GROUP);
            await node.sleep(500);
          }

          @MessagePattern('work')
          async work(): Promise<void> {
            await node.sleep(handlerMs);
            handled++;
          }
        }
        return [Slow];
      };
      return withSite(
        async (site) => {
          const { world } = site;
          const host = await site.boot();
          site.moduleOptions = { node: { name: 'client', hosting: false } };
          const sender = await site.boot();
          await world.sleep(2_000);
          const dropped: string[] = [];
          sender.app!.get(SwarmCluster).events$.subscribe((event) => {
            if (event.type === 'message-dropped') dropped.push(event.name);
          });
          const registered = host.app!.get(SwarmRegistry).register('slow', 'Slow');
          await world.sleep(isStarting ? 200 : 1_000);
          sender.app!.get(SwarmGroups).publish(GROUP, 'work');
          await registered;
          const { tookMs } = await sender.app!.get(SwarmCluster).drain();
          expect(tookMs).toBeLessThan(500);
          await world.sleep(handlerMs);
          expect([dropped, handled]).toEqual([reported, 1]);
        },
        { hasStore: false, providers },
      );
    },
  );
});
