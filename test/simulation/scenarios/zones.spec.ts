import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';
import { ZONE_PRELUDES, zoneLoss } from '../runs/zone-loss.run.js';

it.each(ZONE_PRELUDES)('keeps all state if a zone is lost after: %s', async (prelude) => {
  for (const seed of seeds(3)) expect((await zoneLoss(seed, prelude)).violations, `seed ${seed}`).toEqual([]);
});

it('lists the zone of every node that has one', async () => {
  const zones = ['a', 'b', undefined];
  const swarm = new SimulatedSwarm({ seed: 1, nodesAt: (port) => ({ zone: zones[port - 7000] }) });
  await swarm.form(zones.length);
  for (const { kernel } of swarm.alive) {
    const nodes = kernel.nodes().toSorted((one, other) => one.port - other.port);
    expect(nodes.map(({ zone }) => zone)).toEqual(zones);
  }
});
