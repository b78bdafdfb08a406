// A node joins while a member is silent, but not yet declared down (guarantee P1).
import { expect, it } from 'vitest';
import { durableWorkers } from '../harness/durable-worker.js';
import { namesWhere, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAMES = namesWhere(10, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002, 7003) === 7003);

it.each([0, 500, 1_500, 2_500])(
  "doesn't register a paused node's names again, if it joins after %i ms",
  async (delayMs) => {
    const swarm: SimulatedSwarm = new SimulatedSwarm({
      seed: 1,
      definitions: (app) => durableWorkers(app, () => swarm),
    });
    await swarm.form(3);
    const register = ({ kernel }: (typeof swarm.nodes)[number]) =>
      swarm.settle(Promise.allSettled(NAMES.map((name) => kernel.register(name, 'Counter', undefined, {}))));
    await register(swarm.nodes[1]!);
    swarm.pause(swarm.nodes[0]!);
    await swarm.advance(delayMs);
    const { node, started } = swarm.boot();
    await swarm.settle(started);
    const outcomes = (await register(node)).map((one) => one.status === 'rejected' && one.reason.name);
    expect(new Set(outcomes)).toEqual(new Set(['AlreadyRegisteredError']));
  },
);
