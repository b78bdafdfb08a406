// Members move several times in quick succession, over links that stall now and then, while every node messages their group.
import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `m${index}`);

/** Returns the messages that a member missed, or got twice or late, without a report on their sender (guarantee P18). */
async function violationsOf(seed: number): Promise<string[]> {
  const handled = new Map(NAMES.map((name) => [name, [] as string[]]));
  const sent: string[] = [];
  const reported = new Set<string>();
  const quiet = new Set<SimulatedNode>();
  let stallMs = 0;
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: seed % 2 === 0,
    latencyMs: (random) => 0.2 + random() * (random() < 0.02 ? stallMs : 3),
    definitions: ({ runtime }) => {
      const member = workerType('Member', {
        ...(seed % 2 === 0 && { isStored: true }),
        fields: [{ key: 'count', name: 'count' }],
        create: () => ({ count: 0 }),
        start: () => new Promise<void>((done) => runtime.after(swarm.random() * 100 * (seed % 3), done)),
        handler: (pattern) => ({
          accepts: 'message',
          invoke(instance, _data, { worker }) {
            (instance as { count: number }).count++;
            handled.get(worker.name)!.push(pattern);
          },
        }),
      });
      return new Map([['Member', member]]);
    },
  });
  const send = (node: SimulatedNode, number = 1): void => {
    if (quiet.has(node)) return;
    const { kernel, index, runtime } = node;
    const pattern = `${index}-${number}`;
    const report = (name: string) => void reported.add(`${name} ${pattern}`);
    if (number === 1)
      kernel.onEvent((event) => {
        if (event.type === 'message-dropped' && event.pattern.startsWith(`${index}-`))
          reported.add(`${event.name} ${event.pattern}`);
      });
    sent.push(pattern);
    if (number % 2 === 1) kernel.publish('all', pattern, undefined);
    else
      kernel.multiCall('all', { pattern, data: undefined, chain: [], timeoutMs: 15_000 }).then(
        (outcomes) => outcomes.forEach((outcome) => 'error' in outcome && report(outcome.row.name)),
        () => report('all'),
      );
    runtime.after(40, () => send(node, number + 1));
  };
  await swarm.form(3);
  const { kernel } = swarm.nodes[0]!;
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.register(name, 'Member', undefined, {}))));
  await swarm.settle(Promise.all(NAMES.map((name) => kernel.joinGroup('all', name))));
  await swarm.advance(500);
  stallMs = 400;
  for (const node of swarm.nodes) send(node);
  const join = (port: number, weight: number): void => {
    const { started } = swarm.boot(port, { weight });
    const node = swarm.nodes.at(-1)!;
    void started.then(() => send(node));
  };
  join(7003, 3);
  await swarm.advance(swarm.random() * 600);
  const stopped = swarm.stop(swarm.nodes[0]!).then(() => quiet.add(swarm.nodes[0]!));
  await swarm.advance(swarm.random() * 600);
  join(7004, 6);
  await swarm.advance(3_000);
  for (const node of swarm.nodes) quiet.add(node);
  await swarm.settle(stopped);
  await swarm.advance(16_000);
  return [...handled].flatMap(([name, patterns]) => {
    const newest = new Map<number, number>();
    const late = patterns.filter((pattern) => {
      const [sender, number] = pattern.split('-').map(Number) as [number, number];
      const before = newest.get(sender) ?? 0;
      newest.set(sender, Math.max(before, number));
      return number <= before;
    });
    return [...late, ...sent.filter((pattern) => !patterns.includes(pattern))]
      .filter((pattern) => !reported.has(`${name} ${pattern}`) && !reported.has(`all ${pattern}`))
      .map((pattern) => `${name} ${pattern}`);
  });
}

it.each(seeds(20))('delivers each group message once and in order, or reports it (seed %i)', async (seed) => {
  expect(await violationsOf(seed)).toEqual([]);
});

it("reaches a member whose second move aborts before its host's row has arrived", async () => {
  const [SENDER, HOST, TARGET] = [7001, 7002, 7003];
  const handled: string[] = [];
  let link: 'fast' | 'stalling' | 'stalled' = 'fast';
  const swarm = new SimulatedSwarm({
    seed: 1,
    loses(_random, from, to, frame) {
      const isHostRow = from.port === HOST && to.port === SENDER && JSON.stringify(frame).includes('"lamp"');
      if (link === 'fast' && isHostRow) link = 'stalling';
      return false;
    },
    latencyMs() {
      if (link !== 'stalling') return 1;
      link = 'stalled';
      return 900;
    },
    definitions: ({ key, runtime }) => {
      const lamp = workerType('Lamp', {
        fields: [{ key: 'level', name: 'level' }],
        create: () => ({ level: 0 }),
        // The newest node owns it, except for the sender.
        strategy: {
          place: (nodes) => ({
            nodeFor: () =>
              nodes
                .map(({ id }) => id)
                .filter((id) => !id.endsWith(`${SENDER}`))
                .sort()
                .at(-1),
          }),
        },
        async start() {
          await new Promise<void>((done) => runtime.after(20, done));
          if (key.endsWith(`${TARGET}`)) throw new Error('on request');
        },
        handler: (pattern) => ({ accepts: 'message', invoke: () => void handled.push(pattern) }),
      });
      return new Map([['Lamp', lamp]]);
    },
  });
  await swarm.form(2);
  const { kernel } = swarm.nodes[1]!;
  await swarm.settle(kernel.register('lamp', 'Lamp', undefined, {}));
  await swarm.settle(kernel.joinGroup('all', 'lamp'));
  swarm.boot(HOST);
  expect(await swarm.scheduler.runUntil(() => link === 'stalled', 5_000)).toBe(true);
  swarm.boot(TARGET);
  const patterns = Array.from({ length: 40 }, (_, index) => `p${index}`);
  for (const pattern of patterns) {
    kernel.publish('all', pattern, undefined);
    await swarm.advance(50);
  }
  await swarm.advance(20_000);
  expect(handled).toEqual(patterns);
});

it("frees a temporary member's name immediately if its move's source crashes", async () => {
  const swarm = new SimulatedSwarm({
    seed: 1,
    definitions: ({ key, runtime }) => {
      const lamp = workerType('Lamp', {
        supervision: { restart: 'temporary', maxRestarts: 3, withinMs: 5_000 },
        strategy: {
          place: (nodes) => ({
            nodeFor: () =>
              nodes
                .map(({ id }) => id)
                .sort()
                .at(-1),
          }),
        },
        start: () => new Promise<void>((done) => runtime.after(key.endsWith('7002') ? 300 : 0, done)),
      });
      return new Map([['Lamp', lamp]]);
    },
  });
  await swarm.form(2);
  const [caller, source] = swarm.nodes as [SimulatedNode, SimulatedNode];
  await swarm.settle(caller.kernel.register('lamp', 'Lamp', undefined, {}));
  await swarm.settle(caller.kernel.joinGroup('all', 'lamp'));
  swarm.boot(7002);
  const rows = () => partsOf(caller).index.rowsOf('lamp');
  expect(await swarm.scheduler.runUntil(() => rows().some((row) => row.isPrepared), 10_000)).toBe(true);
  swarm.crash(source);
  await swarm.advance(1_000);
  expect(rows()).toEqual([]);
});
