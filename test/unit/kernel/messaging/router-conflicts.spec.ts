// A group member's messages stay in order while two nodes have a row for it.
import { describe, expect, it } from 'vitest';
import { type Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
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

describe('a member that has taken messages, and then fails to start', () => {
  function suspend() {
    const { runtime, sender, loser, winner, cast } = setUp();
    const [known, own] = [sender, loser].map((node) =>
      node.knows('w', loser.id, { ...NEW, status: RowStatus.prepared }),
    ) as [Row, Row];
    // The move's source has already released the worker.
    known.lacksPredecessor = false;
    cast(1);
    sender.index.reindex(known, () => known.update(RowStatus.suspended, ['g']));
    loser.index.reindex(own, () => own.update(RowStatus.suspended, ['g']));
    const yieldLater = (): unknown[] => {
      runtime.pass(20);
      loser.moved(own, winner.id);
      runtime.pass(500);
      return winner.host.seen;
    };
    return { runtime, sender, winner, cast, known, yieldLater };
  }

  it('gets them first if the winner starts after the loser is gone', () => {
    const { sender, winner, cast, known, yieldLater } = suspend();
    cast(2);
    const next = sender.moved(known, winner.id, RowStatus.starting);
    winner.hosts('w', [winner], OLD);
    sender.run(next);
    expect(yieldLater()).toEqual([1, 2]);
  });

  it("gets later ones if the loser's row stays", () => {
    const { runtime, sender, winner, cast } = suspend();
    winner.hosts('w', [sender, winner], OLD);
    for (let second = 2; second <= 30; second++) {
      cast(second);
      runtime.pass(1_000);
    }
    expect(winner.host.seen).toEqual(Array.from({ length: 29 }, (_, index) => index + 2));
  });
});
