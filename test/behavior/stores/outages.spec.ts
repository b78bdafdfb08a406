import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type DistributionStrategy, staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { DeletionMarks } from '../../../lib/kernel/durability/store/deletion-marks.js';
import type { SwarmEvent } from '../../../lib/common/events/index.js';
import { healthOf } from '../../../lib/nest/monitoring/health.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { partsOf } from '../../simulation/harness/notebook.js';
import { SimulatedSwarm, type SimulatedNode } from '../../simulation/harness/simulated-swarm.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `name-${index}`);

interface Tally {
  total: number;
  wasRestored: boolean;
}

function tally(changes: Partial<WorkerDefinition> = {}): WorkerDefinition {
  const handlers = {
    add: (worker: Tally, amount: unknown) => (worker.total += Number(amount)),
    restored: (worker: Tally) => worker.wasRestored,
  };
  return {
    type: 'Tally',
    concurrency: 1,
    mailboxLimit: undefined,
    isStored: true,
    fields: [{ key: 'total', name: 'total' }],
    create: () => ({ total: 0, wasRestored: false }),
    start: (worker, context) => void ((worker as Tally).wasRestored = context.restored),
    handler: (pattern) => ({
      accepts: 'message',
      invoke: (worker, payload) => handlers[pattern as 'add'](worker as Tally, payload),
    }),
    ...changes,
  };
}

/** A swarm with a database. Nodes that boot later get the current `types`. */
class Deployment {
  readonly events: SwarmEvent[] = [];
  readonly swarm: SimulatedSwarm;

  constructor(
    public types = [tally()],
    rejectsRoster = false,
  ) {
    this.swarm = new SimulatedSwarm({
      seed: 1,
      hasDatabase: true,
      rejectsRoster,
      definitions: () => new Map(this.types.map((definition) => [definition.type, definition])),
    });
  }

  static async of(
    nodes: number,
    types?: WorkerDefinition[],
    names = NAMES,
    rejectsRoster = false,
  ): Promise<Deployment> {
    const deployment = new Deployment(types, rejectsRoster);
    await deployment.form(nodes);
    await deployment.register(names);
    await deployment.add(5, names);
    return deployment;
  }

  get first(): SimulatedNode {
    return this.swarm.alive[0]!;
  }

  get table(): Map<string, object> {
    return this.swarm.database.table;
  }

  async form(nodes: number): Promise<void> {
    await this.swarm.form(nodes);
    for (const { kernel } of this.swarm.alive) kernel.onEvent((event) => this.events.push(event));
  }

  async restart(types = this.types): Promise<void> {
    for (const node of this.swarm.alive) this.swarm.crash(node);
    this.types = types;
    await this.form(1);
  }

  register(names: readonly string[], type = 'Tally'): Promise<unknown> {
    return this.swarm.settle(
      Promise.all(names.map((name) => this.first.kernel.register(name, type, undefined, {}))),
    );
  }

  call(name: string, pattern: string, data?: unknown, from = this.first): Promise<unknown> {
    return this.swarm.settle(from.kernel.call(name, { pattern, data, timeoutMs: undefined, chain: [] }));
  }

  async add(amount: number, names = NAMES): Promise<unknown[]> {
    const totals = [];
    for (const name of names) totals.push(await this.call(name, 'add', amount));
    return totals;
  }

  hostOf(name: string): SimulatedNode {
    return this.swarm.alive.find(({ kernel }) => kernel.self.id === kernel.lookup(name)?.node)!;
  }

  emitted(type: SwarmEvent['type']): SwarmEvent[] {
    return this.events.filter((event) => event.type === type);
  }

  logged(pattern: RegExp): string[] {
    return this.swarm.story.filter((line) => pattern.test(line));
  }
}

describe('a full disk that fails only some saves', () => {
  async function callWhileOthersSave({ readsRow = false } = {}) {
    const deployment = await Deployment.of(1, undefined, ['large', 'small']);
    const { swarm, first } = deployment;
    swarm.database.rejects = ({ name }) => {
      if (name === 'large') throw new Error('the disk is full');
      return false;
    };
    const errors: string[] = [];
    for (let calls = 0; calls < 50; calls++) {
      first.kernel
        .call('large', { pattern: 'add', data: 1, timeoutMs: 1_000, chain: [] })
        .catch(({ message }) => errors.push(message));
      await swarm.advance(200);
      await deployment.add(1, ['small']);
      if (readsRow) await swarm.settle(partsOf(first).storeConnection!.searches.add({ name: 'large' }));
    }
    return { deployment, errors };
  }

  it.each([false, true])('names the cause in each timeout (row is read: %s)', async (readsRow) => {
    const { errors } = await callWhileOthersSave({ readsRow });
    expect(errors.length).toBeGreaterThan(40);
    expect(errors.filter((message) => !message.includes('the disk is full'))).toEqual([]);
  });

  it('logs one short outage, and another once it lasts', async () => {
    const { deployment } = await callWhileOthersSave();
    const lines = () =>
      [/is unavailable: .*Until/, /has recovered/].map((line) => deployment.logged(line).length);
    expect(deployment.emitted('store-recovered').length).toBeGreaterThan(5);
    expect(lines()).toEqual([1, 1]);
    await deployment.swarm.advance(8_000);
    expect(lines()).toEqual([2, 1]);
  });
});

describe('a node that has never reached its store', () => {
  it.each<[string, DistributionStrategy | undefined]>([
    ['ring()', undefined],
    ['a quorum', staticQuorumRing({ size: 2 })],
  ])(
    'reports itself down and takes no stored workers until the store replies, with %s',
    async (_, strategy) => {
      const deployment = await Deployment.of(2, [
        tally({ strategy }),
        tally({ type: 'Plain', isStored: false }),
      ]);
      const { swarm } = deployment;
      const { node, started } = swarm.boot();
      swarm.database.unreachable.add(node.key);
      await swarm.settle(started);
      const later = NAMES.map((name) => `later-${name}`);
      await deployment.register(later);
      await deployment.register(
        NAMES.map((name) => `plain-${name}`),
        'Plain',
      );
      await swarm.advance(10_000);
      const hosted = (type: string) => [...node.kernel.rows({ type, node: node.kernel.self.id })].length;
      expect(healthOf(node.kernel)).toMatchObject({
        status: 'down',
        reason: expect.stringContaining('connection was refused'),
      });
      expect(hosted('Tally')).toBe(0);
      expect(hosted('Plain')).toBeGreaterThan(0);
      expect(await deployment.add(1)).toEqual(NAMES.map(() => 6));

      swarm.database.unreachable.clear();
      await swarm.advance(5_000);
      expect(healthOf(node.kernel)).toEqual({ status: 'up', nodes: 3 });
      expect(hosted('Tally')).toBeGreaterThan(0);
      expect(await deployment.add(1)).toEqual(NAMES.map(() => 7));
    },
  );

  it('accepts no stored workers from a node that is leaving', async () => {
    const deployment = await Deployment.of(1);
    const { swarm, first } = deployment;
    const { node, started } = swarm.boot();
    swarm.database.unreachable.add(node.key);
    await swarm.settle(started);
    const report = await swarm.settle(swarm.stop(first));
    expect(report.moved).toBe(0);
    swarm.database.unreachable.clear();
    await swarm.advance(15_000);
    expect(await deployment.add(1)).toEqual(NAMES.map(() => 6));
  });
});

describe('a store outage', () => {
  it("appears in health, events, vitals, and the caller's error on any node", async () => {
    const deployment = await Deployment.of(2);
    const { swarm } = deployment;
    const host = deployment.hostOf('name-0');
    swarm.database.isAway = true;
    for (const from of swarm.alive)
      await expect(deployment.call('name-0', 'add', 1, from)).rejects.toMatchObject({
        code: 'ERR_SWARM_CALL_TIMEOUT',
        message: expect.stringContaining('the connection was refused'),
      });
    expect(healthOf(host.kernel)).toMatchObject({
      status: 'up',
      reason: expect.stringContaining('connection was refused'),
    });
    expect(host.kernel.monitor.vitals().store?.unsaved).toBe(1);
    expect(deployment.emitted('store-unavailable')).toHaveLength(2);
    expect(deployment.emitted('store-recovered')).toEqual([]);

    swarm.database.isAway = false;
    await swarm.advance(2_000);
    expect(healthOf(host.kernel)).toEqual({ status: 'up', nodes: 2 });
    expect(host.kernel.monitor.vitals().store?.unsaved).toBe(0);
    expect(deployment.emitted('store-recovered')).toHaveLength(2);
  });

  it('of one node marks it as down and unfit, until some time after it has recovered', async () => {
    const deployment = await Deployment.of(2);
    const { swarm } = deployment;
    const host = deployment.hostOf('name-0');
    const reason = expect.stringMatching(/can use the store, but on this node, .*connection was refused/);
    swarm.database.unreachable.add(host.key);
    await swarm.advance(15_000);
    expect(healthOf(host.kernel)).toEqual({ status: 'down', nodes: 2, reason });
    expect(deployment.emitted('node-unfit')).toMatchObject([{ fault: 'store', reason }]);
    expect(host.kernel.explain('name-0').candidates).toContainEqual({
      node: host.kernel.self.id,
      refusal: "it can't use its store",
    });

    swarm.database.unreachable.clear();
    await swarm.advance(5_000);
    expect(healthOf(host.kernel).reason).toContain('must stay healthy for 15 s');
    await swarm.advance(15_000);
    expect(healthOf(host.kernel)).toEqual({ status: 'up', nodes: 2 });
    expect(deployment.emitted('node-fit')).toMatchObject([{ fault: 'store' }]);
  });

  it.each([2, 3])(
    'of one of %i nodes marks it as down only if a quorum of fit nodes remains',
    async (nodes) => {
      const deployment = await Deployment.of(nodes, [tally({ strategy: staticQuorumRing({ size: 2 }) })]);
      const host = deployment.hostOf('name-0');
      deployment.swarm.database.unreachable.add(host.key);
      await deployment.swarm.advance(15_000);
      expect(healthOf(host.kernel).status).toBe(nodes === 3 ? 'down' : 'up');
      expect(deployment.hostOf('name-0') === host).toBe(nodes === 2);
    },
  );

  it('is logged when only a claim fails, and clears without another request', async () => {
    const deployment = await Deployment.of(1);
    const { swarm } = deployment;
    swarm.database.isAway = true;
    await expect(deployment.register(['late'])).rejects.toThrow('the connection was refused');
    expect(deployment.logged(/WARN .*is unavailable: the connection was refused/)).toHaveLength(1);
    swarm.database.isAway = false;
    await swarm.advance(2_000);
    expect(deployment.emitted('store-recovered')).toHaveLength(1);
  });
});

describe("a running worker's missing row", () => {
  it('is written again, with a warning', async () => {
    const deployment = await Deployment.of(3);
    deployment.table.clear();
    expect(await deployment.add(1)).toEqual(NAMES.map(() => 6));
    expect(deployment.logged(/WARN The row of Tally .* was missing/)).toHaveLength(NAMES.length);
    expect(deployment.emitted('state-lost')).toEqual([]);
    await deployment.restart();
    expect(await deployment.add(1)).toEqual(NAMES.map(() => 7));
  });

  it.each(['sleeps', 'stops with the last node'])(
    'is written again before an idle worker %s',
    async (how) => {
      const deployment = await Deployment.of(1, [tally({ idleMs: 10_000 })], ['missing', 'older']);
      const { swarm, table, first } = deployment;
      const backup = table.get('older')!;
      await deployment.add(1, ['missing', 'older']);
      table.delete('missing');
      table.set('older', backup);
      await (how === 'sleeps' ? swarm.advance(11_000) : swarm.settle(swarm.stop(first)));
      await deployment.restart();
      expect(await deployment.add(0, ['missing', 'older'])).toEqual([6, 6]);
    },
  );

  it('replaces an earlier registration that was restored from a backup', async () => {
    const deployment = await Deployment.of(2);
    const backup = deployment.table.get('name-0')!;
    await deployment.swarm.settle(deployment.first.kernel.unregister('name-0'));
    await deployment.restart();
    await deployment.register(['name-0']);
    await deployment.call('name-0', 'add', 100);
    deployment.table.set('name-0', backup);
    expect(await deployment.call('name-0', 'add', 1)).toBe(101);
    await deployment.restart();
    expect(await deployment.call('name-0', 'add', 0)).toBe(101);
  });

  it('stays missing if the other side of a partition may have unregistered it', async () => {
    // With a roster, one side would stand by, and a deletion mark would tell that nothing is lost.
    const deployment = await Deployment.of(2, undefined, NAMES, true);
    const { swarm } = deployment;
    const host = deployment.hostOf('name-0');
    const other = swarm.alive.find((node) => node !== host)!;
    swarm.network.cut(host.key, other.key);
    await swarm.advance(8_000);
    expect(await swarm.settle(other.kernel.unregister('name-0'))).toBe(true);
    await expect(deployment.call('name-0', 'add', 1, host)).rejects.toMatchObject({
      code: 'ERR_SWARM_NODE_UNAVAILABLE',
    });
    expect(deployment.table.has('name-0')).toBe(false);
    expect(deployment.emitted('state-lost')).toMatchObject([{ name: 'name-0', certain: false }]);
    expect(deployment.logged(/WARN Tally "name-0" may have lost state/)).toHaveLength(1);
    expect(deployment.logged(/WARN .*continues without deletion marks/)).toHaveLength(1);
  });

  it('is written again after a pause, if no worker was unregistered meanwhile', async () => {
    const deployment = await Deployment.of(1);
    const { swarm, first, table } = deployment;
    swarm.pause(first);
    table.clear();
    await swarm.advance(10_000);
    swarm.resume(first);
    await swarm.advance(1_000);
    expect(table.size).toBe(NAMES.length);
    expect(deployment.emitted('state-lost')).toEqual([]);
  });

  it.each([
    ['stays missing', 'a later', Number.MAX_SAFE_INTEGER],
    ['is written again', 'an earlier', 1],
  ])("%s if its mark's slot has %s ending", async (outcome, _, fence) => {
    const deployment = await Deployment.of(1, undefined, ['name-0']);
    const { table } = deployment;
    const isLost = outcome === 'stays missing';
    const find = vi
      .spyOn(DeletionMarks.prototype, 'find')
      .mockResolvedValue({ registration: 'other', fence });
    onTestFinished(() => find.mockRestore());
    table.delete('name-0');
    await Promise.allSettled([deployment.call('name-0', 'add', 1)]);
    expect([table.has('name-0'), deployment.emitted('state-lost').length]).toEqual([!isLost, Number(isLost)]);
  });

  it('stays missing if a script outside the cluster unregistered it, and other endings have reused the marks', async () => {
    const victims = Array.from({ length: 300 }, (_, index) => `victim-${index}`);
    const others = Array.from({ length: 1_000 }, (_, index) => `other-${index}`);
    const deployment = await Deployment.of(1, undefined, victims);
    const { swarm, first, table } = deployment;
    const unregister = ({ kernel }: SimulatedNode, names: string[]) =>
      swarm.settle(Promise.all(names.map((name) => kernel.unregister(name))));
    const { node: script, started } = swarm.boot(undefined, { hosting: false });
    swarm.undiscovered.add(script.key);
    await swarm.settle(started);
    await unregister(script, victims);
    swarm.crash(script);
    await deployment.register(others);
    await unregister(first, others);
    for (const name of victims) await Promise.allSettled([deployment.call(name, 'add', 1)]);
    expect([...table.keys()]).toEqual([]);
    // Only the workers whose own mark was overwritten can't tell why their row is gone.
    expect(deployment.emitted('state-lost').length).toBeGreaterThan(0);
  });

  it('is written again only after a briefly unreachable node has replied', async () => {
    const deployment = await Deployment.of(2);
    const { swarm } = deployment;
    const host = deployment.hostOf('name-0');
    const other = swarm.alive.find((node) => node !== host)!;
    deployment.table.delete('name-0');
    swarm.pause(other);
    const total = host.kernel.call('name-0', { pattern: 'add', data: 1, timeoutMs: undefined, chain: [] });
    await swarm.advance(1_000);
    expect(deployment.table.has('name-0')).toBe(false);
    swarm.resume(other);
    expect(await swarm.settle(total)).toBe(6);
  });

  it('is reported as lost if its node crashes first', async () => {
    const deployment = await Deployment.of(2);
    deployment.table.delete('name-0');
    deployment.swarm.crash(deployment.hostOf('name-0'));
    await deployment.swarm.advance(5_000);
    expect(deployment.emitted('state-lost')).toMatchObject([{ name: 'name-0', certain: false }]);
    expect(await deployment.swarm.settle(deployment.first.kernel.locate('name-0', {}))).toBeUndefined();
  });

  it.each<[string, Partial<WorkerDefinition>]>([
    ['no state fields', { fields: [] }],
    ['another durability', { isStored: false }],
  ])("is inserted if its node crashes, and that node's class had %s", async (_, older) => {
    const deployment = await Deployment.of(1, [tally(older)]);
    const { swarm, first } = deployment;
    deployment.types = [tally()];
    await swarm.settle(swarm.boot().started);
    await swarm.advance(5_000);
    swarm.crash(first);
    await swarm.advance(5_000);
    expect(deployment.first.kernel.count()).toBe(NAMES.length);
    expect(deployment.table.size).toBe(NAMES.length);
  });
});

describe('a row that an operator has changed', () => {
  it("is deleted with a warning if its registration has ended, unless it's given a new registration ID", async () => {
    const deployment = await Deployment.of(2);
    const { swarm, first, table } = deployment;
    const backup = new Map(table);
    for (const name of NAMES.slice(0, 3)) {
      await swarm.settle(first.kernel.unregister(name));
      table.set(name, backup.get(name)!);
    }
    table.set('name-2', { ...backup.get('name-2'), registration: 'restored' });
    await swarm.advance(2_000);
    await expect(deployment.call('name-0', 'add', 0)).rejects.toMatchObject({
      code: 'ERR_SWARM_WORKER_NOT_FOUND',
    });
    await deployment.register(['name-1']);
    expect(await deployment.add(0, ['name-1', 'name-2'])).toEqual([0, 5]);
    expect(deployment.logged(/WARN Deleted the stored row/)).toHaveLength(2);
  });

  it.each([null, 'null'])('starts fresh if its state is %j', async (state) => {
    const deployment = await Deployment.of(1);
    await deployment.add(1);
    await deployment.restart();
    deployment.table.set('name-0', { ...deployment.table.get('name-0'), state });
    expect(await deployment.call('name-0', 'restored')).toBe(false);
    expect(await deployment.call('name-0', 'add', 1)).toBe(1);
    await deployment.restart();
    expect(await deployment.call('name-0', 'add', 1)).toBe(2);
  });

  it.each([
    ['[70]', null],
    ['"text"', null],
    ['70', null],
    ['[70]', '[]'],
  ])('is rejected and left alone if its state is %s and its reminders are %s', async (state, reminders) => {
    const deployment = await Deployment.of(1);
    await deployment.restart();
    deployment.table.set('name-0', { ...deployment.table.get('name-0'), state, reminders });
    await expect(deployment.call('name-0', 'add', 1)).rejects.toThrow('must be a JSON object');
    expect(deployment.table.get('name-0')).toMatchObject({ state });
  });
});

describe('unregister', () => {
  it('removes the row of a class that was renamed', async () => {
    const deployment = await Deployment.of(1);
    await deployment.restart([tally({ type: 'Renamed' })]);
    await expect(deployment.register(['name-0'], 'Renamed')).rejects.toMatchObject({
      code: 'ERR_SWARM_ALREADY_REGISTERED',
    });
    for (const name of ['name-0', 'name-1']) {
      expect(await deployment.swarm.settle(deployment.first.kernel.unregister(name))).toBe(true);
      expect(deployment.table.has(name)).toBe(false);
    }
  });

  it('removes the row of a class that is no longer stored', async () => {
    const deployment = await Deployment.of(1);
    await deployment.restart([tally({ isStored: false })]);
    await deployment.register(['name-0']);
    await deployment.call('name-1', 'add', 0);
    for (const name of ['name-0', 'name-1']) {
      expect(await deployment.swarm.settle(deployment.first.kernel.unregister(name))).toBe(true);
      expect(deployment.table.has(name)).toBe(false);
    }
  });

  it('works during an outage for a class that is not stored', async () => {
    const deployment = await Deployment.of(1, [tally({ isStored: false })]);
    deployment.swarm.database.isAway = true;
    expect(await deployment.swarm.settle(deployment.first.kernel.unregister('name-0'), 1_500)).toBe(true);
  });
});

it.each([true, false])(
  'holds a message for the successor while the store deletes a stopped worker (isStored: %s)',
  async (isStored) => {
    const { swarm, first, table } = await Deployment.of(1, [tally({ isStored })], ['room']);
    const starter = { missing: { type: 'Tally', args: undefined } };
    const unregistered = first.kernel.unregister('room');
    const total = first.kernel.call('room', {
      pattern: 'add',
      data: 1,
      timeoutMs: undefined,
      chain: [],
      starter,
    });
    expect(await swarm.settle(Promise.all([unregistered, total]))).toEqual([true, 1]);
    expect(table.has('room')).toBe(isStored);
  },
);

describe('registerLocal', () => {
  const bind = ({ swarm, first }: Deployment, replace?: boolean) =>
    swarm.settle(first.kernel.registerLocal('name-0', tally({ type: 'Local' }), { total: 40 }, replace));

  it("rejects a sleeping worker's name", async () => {
    const deployment = await Deployment.of(1);
    await deployment.restart();
    await expect(bind(deployment)).rejects.toMatchObject({ code: 'ERR_SWARM_ALREADY_REGISTERED' });
    expect(await deployment.call('name-0', 'add', 0)).toBe(5);
  });

  it('unregisters a sleeping worker that it replaces', async () => {
    const deployment = await Deployment.of(1);
    await deployment.restart();
    await bind(deployment, true);
    expect(deployment.table.has('name-0')).toBe(false);
    expect(await deployment.call('name-0', 'add', 0)).toBe(40);
  });

  it('works during an outage', async () => {
    const deployment = await Deployment.of(1);
    await deployment.restart();
    deployment.swarm.database.isAway = true;
    await bind(deployment);
    expect(await deployment.call('name-0', 'add', 0)).toBe(40);
  });
});

it('fails a message with the error from the start it triggered, without retrying the start', async () => {
  const deployment = await Deployment.of(1);
  const start = vi.fn(() => Promise.reject(new Error('the billing service is down')));
  await deployment.restart([tally({ start })]);
  await expect(deployment.call('name-0', 'add', 1)).rejects.toMatchObject({
    code: 'ERR_SWARM_WORKER_START',
    message: expect.stringContaining('billing service'),
  });
  expect(start).toHaveBeenCalledTimes(1);
});

it('tells a caller why the previous start failed while the next one is running', async () => {
  const deployment = await Deployment.of(1);
  const { swarm } = deployment;
  const start = async () => {
    await new Promise<void>((resolve) => void deployment.first.runtime.after(3_000, resolve));
    throw new Error('the billing service is down');
  };
  await deployment.restart([tally({ start })]);
  const call = () =>
    deployment.first.kernel.call('name-0', { pattern: 'add', data: 1, timeoutMs: 5_000, chain: [] });
  const first = call().catch(String);
  await swarm.advance(100);
  const errors = await swarm.settle(Promise.all([first, call().catch(String)]));
  expect(errors).toEqual([
    expect.stringContaining('billing service'),
    expect.stringContaining('billing service'),
  ]);
});
