// A node joins in a new zone and is chosen as a worker's replica node, but the state never reaches it. The host then
// crashes. The previous replica node must still have the state (guarantee P9).
import { FrameKind } from '../../../lib/protocol/frame.js';
import { startNotebook } from '../harness/notebook.js';
import type { Outcome } from './outcome.js';

export async function interruptedReplacement(): Promise<Outcome> {
  const { swarm, links, host, call } = await startNotebook(
    { isReplicated: true },
    { nodesAt: () => ({ zone: 'first' }) },
  );
  links.lose = ({ kind }) => kind === FrameKind.SaveStates;
  await swarm.settle(swarm.boot(7003, { zone: 'second' }).started);
  await swarm.advance(2_000);
  swarm.crash(host);
  links.lose = () => false;
  await swarm.advance(10_000);
  const notes = await call('read');
  return {
    violations: String(notes) === 'first' ? [] : ['P9: at the end, the note is gone'],
    story: swarm.story,
  };
}
