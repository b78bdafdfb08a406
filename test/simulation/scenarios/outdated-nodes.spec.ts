import { describe, expect, it } from 'vitest';
import { SwarmConfigurationError } from '../../../lib/common/errors/index.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';
import { arrivals, MixedReleases, NAMES } from '../runs/outdated-nodes.run.js';
import { expectClean } from './expect-clean.js';

const problemOf = ({ kernel }: SimulatedNode) =>
  `${kernel.self.id} runs a release of nestjs-swarm before 0.8.0; upgrade all nodes to 0.8.0 first`;

it.each([
  'old, new',
  'new, old',
  'old + new',
  'old, previous, new',
  'old, new, previous',
  'previous, old, new',
  'previous, new, old',
  'new, old, previous',
  'new, previous, old',
  'old + previous, new',
  'old + new, previous',
  'previous + new, old',
  'old, previous + new',
  'previous, old + new',
  'new, old + previous',
  'old + previous + new',
  'new, previous, old + new',
])('runs every worker once if the releases arrive as: %s', (order) =>
  expectClean(2, (seed) => arrivals(seed, order)),
);

describe.each([0, 1])('beside a node from before the previous release (seed %i)', (seed) => {
  it.each(['directly', 'through a relay'])('fails the bootstrap if the two meet %s', async (how) => {
    const releases = new MixedReleases({ seed });
    const old = releases.boot('old');
    releases.boot('previous');
    await releases.use();
    const fresh = releases.boot('new');
    if (how !== 'directly') releases.swarm.network.cut(old.key, fresh.key);
    await releases.use();
    expect(releases.bootErrors).toEqual([new SwarmConfigurationError([problemOf(old)])]);
    expect(releases.violations).toEqual([]);
  });

  it.each(['directly', 'through a relay'])('keeps starting workers after refusing it %s', async (how) => {
    const releases = new MixedReleases({ seed });
    const fresh = releases.boot('new');
    releases.boot('previous');
    await releases.swarm.advance(5_000);
    const old = releases.boot('old');
    if (how !== 'directly') releases.swarm.network.cut(old.key, fresh.key);
    await releases.use();
    expect(old.kernel.self.hosting).toBe(false);
    expect(releases.swarm.story.join('\n')).toContain(`ERROR ${problemOf(old)}`);
    expect(releases.violations).toEqual([]);
  });

  it.each(['exits', 'loses power'])(
    'waits after a late meeting, and joins once that node %s',
    async (how) => {
      const releases = new MixedReleases({ seed, kernel: { minNodes: 2 } });
      const { swarm } = releases;
      const [old, previous, fresh] = [releases.boot('old'), releases.boot('previous'), releases.boot('new')];
      swarm.undiscovered.add(fresh.key);
      await releases.use();
      swarm.undiscovered.clear();
      await releases.use();
      expect(releases.bootErrors).toEqual([]);
      await expect(swarm.settle(fresh.kernel.ready({}))).rejects.toThrow(problemOf(old));
      expect(swarm.story.join('\n')).toContain(`ERROR ${problemOf(old)}`);
      if (how === 'loses power') for (const { key } of [previous, fresh]) swarm.network.cut(old.key, key);
      swarm.crash(old);
      await releases.use();
      expect(fresh.kernel.self.status).toBe('up');
      expect(releases.violations).toEqual([]);
    },
  );

  it('rejoins once that node is gone', async () => {
    const releases = new MixedReleases({ seed, quorum: 2 });
    const { swarm } = releases;
    const fresh = releases.boot('new');
    const peers = [releases.boot('previous'), releases.boot('previous')];
    await swarm.advance(5_000);
    swarm.undiscovered.add(fresh.key);
    for (const { key } of peers) swarm.network.cut(fresh.key, key);
    await swarm.advance(15_000);
    const old = releases.boot('old');
    await swarm.advance(5_000);
    swarm.network.heal();
    await swarm.advance(30_000);
    expect(fresh.kernel.self.status).toBe('joining');
    swarm.crash(old);
    await releases.use();
    expect(NAMES.filter((name) => fresh.kernel.lookup(name)?.node === fresh.kernel.self.id)).not.toEqual([]);
    expect(releases.violations).toEqual([]);
  });
});
