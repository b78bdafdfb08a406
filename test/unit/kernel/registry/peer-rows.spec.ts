import { expect, it, vi } from 'vitest';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { TrackerNode } from './support/tracker-node.js';

it('forgets a worker that ended on a disconnected node soon after that node connects', () => {
  const runtime = new ManualRuntime();
  const [node, source, target] = ['a@h:1', 'b@h:2', 'c@h:3'].map((id) => new TrackerNode(id, runtime)) as [
    TrackerNode,
    TrackerNode,
    TrackerNode,
  ];
  const exchangePings = (...peers: TrackerNode[]): void => {
    for (const peer of peers) {
      node.peerRows.pongReceived(peer.id, runtime.now());
      peer.ping();
    }
    runtime.pass(300);
  };
  node.linkTo(source);
  const row = source.track('lamp');
  runtime.pass(10);
  // The worker moves to the target and is unregistered there.
  node.lacksRows = true;
  source.rows.untrack(row, UntrackReason.moved);
  runtime.pass(10);
  exchangePings(source);
  expect(node.index.get('lamp')?.node).toBe(source.id);
  node.linkTo(target);
  node.lacksRows = false;
  exchangePings(source, target);
  expect(node.index.get('lamp')).toBeUndefined();
});

function hostOfLamp() {
  const runtime = new ManualRuntime();
  const [node, host] = [new TrackerNode('a@h:1', runtime), new TrackerNode('b@h:2', runtime)];
  const { registration } = host.track('lamp');
  return { runtime, node, host, end: () => node.tombstones.add('lamp', registration) };
}

it('sends the tombstones for known rows before it reports its position on a new link', () => {
  const { runtime, node, host, end } = hostOfLamp();
  node.linkTo(host);
  runtime.pass(10);
  node.unlinkFrom(host);
  end();
  node.transport.sent.length = 0;
  node.linkTo(host);
  expect(node.transport.sent.map(({ frame }) => frame.kind)).toEqual([
    FrameKind.Tombstones,
    FrameKind.LogRequest,
  ]);
});

it('acknowledges a row only once the link has accepted its tombstone', () => {
  const { runtime, node, host, end } = hostOfLamp();
  end();
  const send = node.transport.send.bind(node.transport);
  const fullLink = vi
    .spyOn(node.transport, 'send')
    .mockImplementation((to, frame) => (frame.kind === FrameKind.Tombstones ? 'full' : send(to, frame)));
  node.linkTo(host);
  runtime.pass(10);
  expect(host.stream.isBacklogRead()).toBe(false);
  fullLink.mockRestore();
  host.ping();
  runtime.pass(10);
  expect(host.receivedTombstones).toHaveLength(1);
  expect(host.stream.isBacklogRead()).toBe(true);
});
