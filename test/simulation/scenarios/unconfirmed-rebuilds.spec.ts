// `restart()` asks the new activation to rebuild its projections, which a node of protocol 9 can't.
import { expect, it } from 'vitest';
import { REBUILD } from '../../../lib/protocol/relay-messages.js';
import { NAME, startNotebook } from '../harness/notebook.js';

it("doesn't warn about the projections of a class that has none", async () => {
  const relays = { hasInbox: true, projections: [] } as never;
  const { swarm, links, third } = await startNotebook({ isStored: true, relays });
  let lost = 0;
  links.lose = (frame) => 'pattern' in frame && frame.pattern === REBUILD && ++lost > 0;
  await swarm.settle(third.kernel.restart(NAME));
  await swarm.advance(10_000);
  expect([lost > 0, swarm.story.join().includes('may not be rebuilt')]).toEqual([true, false]);
});
