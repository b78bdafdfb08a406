import { expect, it, vi } from 'vitest';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { OlderReplicas } from '../../../../../lib/kernel/durability/replicas/older-replicas.js';
import { GRACE_MS } from '../../../../../lib/kernel/durability/replicas/spare-replicas.js';

const memberOf = (id: string, protocol: number) => ({
  info: { id, hosting: true, weight: 1, labels: {} },
  protocol,
  linked: true,
});

it.each(['another search is running', 'the link breaks', 'the receiver is full too'])(
  "relays an older node's replica in the next round if %s",
  async (fault) => {
    const scheduler = new VirtualScheduler(() => 0.5);
    const self = memberOf('full', 9);
    const replica = { fence: 1, revision: 2, state: 'state' };
    const findOn = vi.fn().mockResolvedValue({ choose: () => ({ replica }), witnesses: ['older'] });
    const kept: unknown[] = [];
    const reply = (refused: number[]) =>
      replicas.onStatesSaved('keeper', { id: 1, refused, mismatched: [] } as never);
    const send = vi.fn((_: string, [frame]: Iterable<{ states: unknown[] }>): void => {
      kept.push(...frame!.states);
      reply([]);
    });
    const replicas = new OlderReplicas({
      runtime: new VirtualRuntime(scheduler),
      members: {
        self,
        ring: () => [self],
        peers: () => [memberOf('older', 8)],
        get: () => memberOf('keeper', 9),
      },
      index: { visibleRows: () => [{ name: 'lamp', registration: 'r', replicaNodes: ['older'] }] },
      hostedReplicas: { saveSpare: () => 'refused' },
      choice: { countFor: () => 1, spareNodesOf: () => ['keeper'] },
      replicaSaver: { nextFrameId: () => 1 },
      recovery: { findOn },
      sender: { send },
    } as never);
    if (fault === 'another search is running') findOn.mockResolvedValueOnce(undefined);
    else
      send.mockImplementationOnce(() =>
        fault === 'the link breaks' ? replicas.nodeUnlinked('keeper') : reply([0]),
      );
    void replicas.run();
    await scheduler.advance(5 * GRACE_MS);
    expect(kept).toEqual([['lamp', 'r', 1, 2, 'state']]);
  },
);
