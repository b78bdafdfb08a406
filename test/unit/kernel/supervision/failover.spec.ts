import { describe, expect, it } from 'vitest';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

function hostOf(at: KernelSwarmNode, name: string): string | undefined {
  return at.kernel.lookup(name)?.node;
}

describe('the workers of a crashed node', () => {
  it('each restart once on another node, with their arguments', async () => {
    const started: string[] = [];
    const type = workerType('Device', {
      start: (_, { name, node }, args) => void started.push(`${name} ${node} ${String(args)}`),
    });
    const swarm = new KernelSwarm();
    const [a, b, victim] = await swarm.form(3, { types: [type] });
    const names = Array.from({ length: 30 }, (_, index) => `name-${index}`);
    await swarm.settle(Promise.all(names.map((name) => a!.kernel.register(name, 'Device', `${name}!`, {}))));
    const dead = victim!.kernel.self.id;
    const lost = names.filter((name) => hostOf(a!, name) === dead);
    started.length = 0;
    swarm.crash(victim!);
    const isBack = (at: KernelSwarmNode, name: string): boolean =>
      ![dead, undefined].includes(hostOf(at, name));
    await swarm.until(() => names.every((name) => isBack(a!, name) && isBack(b!, name)));
    expect(lost.length).toBeGreaterThan(0);
    expect(started).toHaveLength(lost.length);
    for (const line of started) expect(line).toMatch(/^(\S+) \S+ \1!$/);
  });

  it("aren't lost if the node that is restarting them shuts down", async () => {
    let slow = false;
    const swarm = new KernelSwarm();
    const later = (ms: number): Promise<void> =>
      new Promise((resolve) => swarm.scheduler.schedule(swarm.scheduler.now + ms, resolve));
    const type = workerType('Device', {
      // The node's existing workers take longer to stop than the new ones take to start.
      create: () => ({ early: !slow }),
      die: (worker) => ((worker as { early: boolean }).early && slow ? later(4_000) : undefined),
      // Only the first node starts workers slowly.
      start: (_, { node }) => (slow && node.startsWith('n7000') ? later(2_000) : undefined),
    });
    const [a, b, victim] = await swarm.form(3, { types: [type] });
    const names = Array.from({ length: 30 }, (_, index) => `name-${index}`);
    await swarm.settle(Promise.all(names.map((name) => b!.kernel.register(name, 'Device', undefined, {}))));
    slow = true;
    swarm.crash(victim!);
    const own = a!.kernel.self.id;
    const isStarting = (): boolean =>
      a!.kernel.inspect().rows.some(({ node, starting }) => node === own && starting > 0);
    await swarm.until(isStarting);
    await swarm.settle(a!.kernel.stop());
    await swarm.until(() => names.every((name) => hostOf(b!, name) === b!.kernel.self.id));
  });

  it('are retried later if the first restart times out', async () => {
    const swarm = new KernelSwarm();
    const [a, b] = await swarm.form(2, { kernel: { registerTimeoutMs: 300 } });
    const name = swarm.nameFor(b!);
    await swarm.settle(a!.kernel.register(name, 'Device', undefined, {}));
    // Nothing starts while the registry is incomplete. Keep it incomplete for longer than a start can wait.
    const pending = (a!.kernel as unknown as { assembly: { completeness: object } }).assembly.completeness;
    let may = true;
    for (const key of ['isComplete', 'hasAllRows'])
      Object.defineProperty(pending, key, { get: () => may, configurable: true });
    swarm.crash(b!);
    await swarm.until(() => a!.kernel.inspect().queues['restarts']! > 0);
    may = false;
    await swarm.scheduler.advance(1_000);
    may = true;
    await swarm.until(() => hostOf(a!, name) === a!.kernel.self.id, 5_000);
  });

  it.each([
    [
      'ask',
      ({ kernel }: KernelSwarmNode, table: string, name: string) =>
        kernel.call(table, { pattern: 'echo', data: name, timeoutMs: undefined, chain: [name] }),
    ],
    ['add to a group', ({ kernel }: KernelSwarmNode, table: string) => kernel.joinGroup('tables', table)],
  ])('restart without failing if many of them %s a worker that restarts later', async (_how, need) => {
    const swarm = new KernelSwarm();
    let table: string | undefined;
    const type = workerType('Device', {
      mailboxLimit: 1_000,
      start: (_, { name, node }) => {
        const at = swarm.nodes.find(({ kernel }) => kernel.self.id === node)!;
        return table !== undefined && name !== table ? need(at, table, name) : undefined;
      },
    });
    const [a, victim] = await swarm.form(2, { types: [type] });
    const names = Array.from({ length: 500 }, (_, index) => swarm.nameFor(victim!, `name-${index}`));
    for (const name of names) await swarm.settle(a!.kernel.register(name, 'Device', undefined, {}));
    const failed: string[] = [];
    a!.kernel.onEvent((event) => event.type === 'worker-failed' && failed.push(event.reason));
    table = names.at(-1);
    swarm.crash(victim!);
    await swarm.until(() => names.every((name) => hostOf(a!, name) === a!.kernel.self.id));
    expect(failed).toEqual([]);
  });

  it.each([
    ['one at a time', 1, 10],
    ['ten at a time, for a second each', 10, 1_000],
  ])('restart at most 64 at once if a resource serves them %s', async (_, servers, takesMs) => {
    const swarm = new KernelSwarm();
    const { scheduler } = swarm;
    const freeAt = Array.from({ length: servers }, () => 0);
    let isBusy = false;
    let starting = 0;
    let most = 0;
    const type = workerType('Device', {
      async start() {
        if (!isBusy) return;
        most = Math.max(most, ++starting);
        const endsAt = Math.max(Math.min(...freeAt), scheduler.now) + takesMs;
        freeAt[freeAt.indexOf(Math.min(...freeAt))] = endsAt;
        await new Promise<void>((resolve) => void scheduler.schedule(endsAt, resolve));
        starting--;
      },
    });
    const [a, victim] = await swarm.form(2, { types: [type] });
    const names = Array.from({ length: 300 }, (_unused, index) => swarm.nameFor(victim!, `name-${index}`));
    await swarm.settle(Promise.all(names.map((name) => a!.kernel.register(name, 'Device', undefined, {}))));
    isBusy = true;
    swarm.crash(victim!);
    await swarm.until(() => names.every((name) => hostOf(a!, name) === a!.kernel.self.id), 60_000);
    expect(most).toBe(64);
  });

  it('keep their names while a resource is down, and restart when it recovers', async () => {
    let isDown = false;
    const type = workerType('Device', {
      start() {
        if (isDown) throw new Error('connect ECONNREFUSED');
      },
    });
    const swarm = new KernelSwarm();
    const [a, victim] = await swarm.form(2, { types: [type] });
    const names = Array.from({ length: 300 }, (_, index) => swarm.nameFor(victim!, `name-${index}`));
    for (const name of names) await swarm.settle(a!.kernel.register(name, 'Device', undefined, {}));
    const ends: string[] = [];
    a!.kernel.onEvent((event) => event.type === 'worker-stopped' && ends.push(event.name));
    isDown = true;
    swarm.crash(victim!);
    await swarm.until(() => a!.kernel.inspect().pausing === names.length);
    await swarm.scheduler.advance(30_000);
    expect(ends).toEqual([]);
    const lines = a!.logger.lines.filter((line) => line.includes('ECONNREFUSED'));
    expect(lines.length, 'the log is rate-limited').toBeLessThan(10);
    expect(lines[0]).toContain('attempt 1');
    isDown = false;
    await swarm.until(() => names.every((name) => hostOf(a!, name) === a!.kernel.self.id), 15_000);
  });

  it('restart promptly even if many other workers fail to start', async () => {
    const type = (name: string, isDown: () => boolean): WorkerDefinition =>
      workerType(name, {
        async start() {
          if (isDown()) throw new Error('connect ECONNREFUSED');
          await new Promise<void>(
            (resolve) => void swarm.scheduler.schedule(swarm.scheduler.now + 5, resolve),
          );
        },
      });
    const swarm = new KernelSwarm();
    let isDown = false;
    const types = [type('Device', () => false), type('Broken', () => isDown)];
    const [a, victim] = await swarm.form(2, { types });
    const namesOf = (prefix: string): string[] =>
      Array.from({ length: 500 }, (_, index) => swarm.nameFor(victim!, `${prefix}-${index}`));
    const [devices, broken] = [namesOf('device'), namesOf('broken')];
    for (const name of devices) await swarm.settle(a!.kernel.register(name, 'Device', undefined, {}));
    for (const name of broken) await swarm.settle(a!.kernel.register(name, 'Broken', undefined, {}));
    isDown = true;
    swarm.crash(victim!);
    await swarm.until(() => a!.kernel.inspect().pausing > 0);
    await swarm.until(() => devices.every((name) => hostOf(a!, name) === a!.kernel.self.id), 200);
  });
});
