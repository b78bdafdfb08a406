// A group member's messages stay in order while two nodes have a row for it.
import { expect, it } from 'vitest';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { type MessagingNode, swarm } from './support/messaging-node.js';

const OLD = { groups: ['g'], fence: 1 };
const NEW = { groups: ['g'], fence: 2 };

function setUp() {
  const { runtime, nodes } = swarm(4);
  const [sender, source, loser, winner] = nodes as [
    MessagingNode,
    MessagingNode,
    MessagingNode,
    MessagingNode,
  ];
  const cast = (data: number): void => {
    sender.router.cast('w', { pattern: 'note', data });
    runtime.pass(1);
  };
  return { runtime, sender, source, loser, winner, cast };
}

it("passes a message on only after those that a move's source has sent to the loser", () => {
  const { runtime, sender, source, loser, winner, cast } = setUp();
  sender.knows('w', source.id, NEW);
  const target = source.moved(source.knows('w', source.id, NEW), loser.id, RowStatus.prepared);
  loser.inboundMs = 50;
  cast(1);
  winner.hosts('w', [source, loser, winner], { ...OLD, fence: 0 });
  cast(2);
  source.run(target);
  source.index.remove(target);
  runtime.pass(200);
  expect(winner.host.seen).toEqual([1, 2]);
});

it('sends a message that has come back before the later ones', () => {
  const { runtime, sender, source, loser, winner, cast } = setUp();
  const first = sender.knows('w', source.id, NEW);
  source.knows('w', loser.id, NEW);
  loser.knows('w', sender.id, NEW);
  winner.hosts('w', [winner], OLD);
  loser.inboundMs = 50;
  cast(1);
  sender.moved(first, winner.id);
  cast(2);
  runtime.pass(500);
  expect(winner.host.seen).toEqual([1, 2]);
});

it("doesn't return a message to a rival that has yielded to a suspended member", () => {
  const { runtime, sender, loser, winner, cast } = setUp();
  sender.knows('w', loser.id, NEW);
  loser.knows('w', winner.id, OLD);
  const rival = winner.knows('w', loser.id, NEW);
  const own = winner.knows('w', winner.id, { ...OLD, status: RowStatus.suspended });
  loser.inboundMs = 50;
  cast(1);
  runtime.pass(20);
  cast(2);
  runtime.pass(40);
  winner.host.workers.add('w');
  winner.index.remove(rival);
  winner.run(own);
  runtime.pass(500);
  expect(winner.host.seen).toEqual([1, 2]);
});
