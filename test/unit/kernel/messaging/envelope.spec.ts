import { describe, expect, it } from 'vitest';
import { WorkerNotFoundError } from '../../../../lib/common/errors/index.js';
import { RowStatus } from '../../../../lib/kernel/registry/row.js';
import { MailboxMemory } from '../../../../lib/kernel/workers/mailbox/mailbox-memory.js';
import { WaitingBytes } from '../../../../lib/kernel/workers/mailbox/waiting-bytes.js';
import { Envelope } from '../../../../lib/protocol/envelope.js';
import { messageOf } from '../workers/support/message.js';
import { type MessagingNode, swarm } from './support/messaging-node.js';

const envelope = new Envelope('request-1', new Map([['tenant', Uint8Array.of(1, 2, 3)]]));
const call = { pattern: 'on', data: 1, timeoutMs: undefined, chain: [], envelope };
const member = { groups: ['lights'] };

const SENDERS: Readonly<Record<string, (from: MessagingNode) => void>> = {
  call: ({ router }) => void router.call('lamp', call),
  cast: ({ router }) => router.cast('lamp', { pattern: 'on', data: 1, envelope }),
  publish: ({ groups }) => void groups.publish('lights', 'on', 1, undefined, envelope),
  multiCall: ({ groups }) => void groups.multiCall('lights', call),
};

function envelopesAt({ host }: MessagingNode): unknown[] {
  return host.delivered.map((message) => message.envelope);
}

describe.each(Object.entries(SENDERS))('the envelope of a %s', (_, send) => {
  it.each([
    ['the same node', 0],
    ['another node', 1],
  ])('reaches a worker on %s', (__, index) => {
    const { runtime, nodes } = swarm(2);
    nodes[index]!.hosts('lamp', nodes, member);
    send(nodes[0]!);
    runtime.pass(1);
    expect(envelopesAt(nodes[index]!)).toEqual([envelope]);
  });

  it('is forwarded by the former host, and parked until the worker runs', () => {
    const { runtime, nodes } = swarm(3);
    const [sender, former, target] = nodes;
    sender!.knows('lamp', former!.id, member);
    former!.knows('lamp', target!.id, member);
    const starting = target!.knows('lamp', target!.id, { ...member, status: RowStatus.starting });
    send(sender!);
    runtime.pass(1);
    expect(target!.router.parked.size).toBe(1);
    target!.host.workers.add('lamp');
    target!.run(starting);
    runtime.pass(1);
    expect(envelopesAt(target!)).toEqual([envelope]);
  });

  it('is rerouted from the mailbox of a worker that moves', () => {
    const { runtime, nodes } = swarm(3);
    const [sender, former, target] = nodes;
    former!.hosts('lamp', nodes, member);
    send(sender!);
    runtime.pass(1);
    const waiting = former!.takeWaiting('lamp', 1);
    target!.host.workers.add('lamp');
    for (const node of [former!, target!]) node.moved(node.row('lamp'), target!.id);
    former!.router.reroute('lamp', waiting);
    runtime.pass(1);
    expect(envelopesAt(target!)).toEqual([envelope]);
  });
});

describe('the size of an envelope', () => {
  it('counts toward the memory of the mailboxes', () => {
    const memory = new MailboxMemory();
    const bytes = new Uint8Array(256 * 1024 * 1024 - envelope.byteLength);
    const [first, second] = [messageOf({ envelope }), messageOf({ envelope })];
    expect([messageOf({ body: { bytes } }), first, second].map((one) => memory.reserve(one, 0))).toEqual([
      true,
      true,
      false,
    ]);
    memory.release(first);
    expect(memory.reserve(second, 0)).toBe(true);
  });

  it('counts once for all members of a group, until the last is removed', () => {
    const waiting = new WaitingBytes();
    const shared = { body: { bytes: new Uint8Array(100), isShared: true }, envelope };
    const totals = (['add', 'add', 'remove', 'remove'] as const).map((step) => {
      waiting[step](shared);
      return waiting.total;
    });
    const once = 100 + envelope.byteLength;
    expect(totals).toEqual([once, once, once, 0]);
  });
});

it('resends the envelope to the worker that replaces a stopped one', async () => {
  const { runtime, nodes } = swarm(1);
  const [node] = nodes;
  node!.hosts('lamp', nodes, { type: 'Lamp' });
  void node!.router.call('lamp', { ...call, starter: { missing: { type: 'Lamp', args: undefined } } });
  node!.host.delivered[0]!.reply(new WorkerNotFoundError('lamp'));
  await Promise.resolve();
  runtime.pass(100);
  expect(envelopesAt(node!)).toEqual([envelope, envelope]);
});
