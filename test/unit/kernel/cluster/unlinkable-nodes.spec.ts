import { describe, expect, it } from 'vitest';
import { UnlinkableNodes } from '../../../../lib/kernel/cluster/unlinkable-nodes.js';
import { newMember } from '../../../../lib/kernel/cluster/members.js';
import type { NodeInfo, AnnouncedStatus } from '../../../../lib/protocol/node-info.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';

const STAMPS_PER_MS = 1_024;
const BEGAN_MS = 1_000_000;

/** Returns the info for a node that started `laterMs` after the joining node. */
function info(name: string, laterMs = 0): NodeInfo {
  const port = name.charCodeAt(0);
  const incarnation = (BEGAN_MS + laterMs) * STAMPS_PER_MS;
  const rest = { weight: 1, labels: {}, types: [], quorums: {}, leaseMs: 3_000, hosting: true };
  return {
    ...{ id: `${name}@h:${port}`, name, host: 'h', port },
    ...{ incarnation, firstIncarnation: incarnation },
    ...rest,
  };
}

/** Sets up the unlinkable nodes of a joining node `m`. */
function scene() {
  const runtime = new ManualRuntime();
  const logger = new QuietLogger();
  const linked = newMember(info('z'), 'joining', 0);
  const members = { self: newMember(info('m'), 'joining', 0), linked, peers: () => [linked].values() };
  const unlinkable = new UnlinkableNodes({
    ...{ runtime, logger, members, aloneAfterMs: 1_000, suspectAfterMs: 3_000 },
  });
  const nudged = (peer: NodeInfo, status: AnnouncedStatus = 'up'): void =>
    unlinkable.dialEnded(peer, { kind: 'nudged', peer, status });
  const rejected = (peer: NodeInfo, code: 'identity' | 'closing'): void => {
    const message = 'another process calls itself m@h:109 too';
    unlinkable.dialEnded(
      { host: 'elsewhere', port: 7 },
      {
        ...{ kind: 'rejected', message, peer },
        refusal: { code, message },
      },
    );
  };
  return { runtime, logger, members, unlinkable, nudged, rejected };
}

describe("a joining node that can't link to its peers", () => {
  it.each([false, true])('beside a leaving peer, waits only if that is stalled: %s', (isStalled) => {
    const { unlinkable, nudged, members } = scene();
    nudged(info('a'));
    Object.assign(members.linked, { status: 'leaving', isStalled });
    expect(unlinkable.isAny).toBe(isStalled);
  });

  it('waits for peers that are up or leaving, but not for peers that are joining', () => {
    for (const [status, waits] of [
      ['up', true],
      ['starting', true],
      ['leaving', true],
      ['joining', false],
    ] as const) {
      const { unlinkable, nudged } = scene();
      nudged(info('a'), status);
      expect([status, unlinkable.isAny]).toEqual([status, waits]);
    }
    const { unlinkable, nudged } = scene();
    nudged(info('a'));
    nudged(info('a'), 'joining');
    expect(unlinkable.isAny, 'the peer has restarted').toBe(false);
  });

  it('stops waiting when the peer exits or links, or when a member is up', () => {
    const { unlinkable, members, nudged } = scene();
    const [a, b] = [info('a'), info('b')];
    nudged(a);
    nudged(b);
    unlinkable.dialEnded(a, { kind: 'refused', message: 'refused' });
    expect(unlinkable.ids()).toEqual([b.id]);
    members.linked.status = 'up';
    expect([unlinkable.isAny, unlinkable.ids()]).toEqual([false, []]);
    members.linked.status = 'joining';
    unlinkable.nodeLinked(b.id);
    expect(unlinkable.isAny).toBe(false);
  });

  it("waits for a peer that it can't dial back until that peer stops dialing", () => {
    const { runtime, unlinkable, nudged } = scene();
    const z = info('z');
    nudged(z);
    unlinkable.dialEnded(z, { kind: 'refused', message: 'refused' });
    runtime.pass(9_000);
    expect(unlinkable.ids()).toEqual([z.id]);
    nudged(z);
    runtime.pass(9_000);
    expect(unlinkable.isAny).toBe(true);
    runtime.pass(2_000);
    expect(unlinkable.isAny).toBe(false);
  });

  it('waits for a process with the same ID only if that process started much earlier', () => {
    for (const [laterMs, waits] of [
      [-60_000, true],
      [-1_500, true],
      [-500, false],
      [500, false],
    ] as const) {
      const { unlinkable, rejected } = scene();
      rejected(info('m', laterMs), 'identity');
      expect([laterMs, unlinkable.isAny]).toEqual([laterMs, waits]);
    }
  });

  it('logs the reason for a long wait once a minute', () => {
    const { runtime, logger, unlinkable, nudged, rejected } = scene();
    nudged(info('a'));
    unlinkable.logReason();
    expect([unlinkable.isAnyLasting, logger.lines]).toEqual([false, []]);
    runtime.pass(1_500);
    rejected(info('m', -60_000), 'identity');
    for (let times = 0; times < 5; times++) unlinkable.logReason();
    expect(unlinkable.isAnyLasting).toBe(true);
    expect(logger.lines).toEqual([
      expect.stringMatching(/can't finish joining.*a@h:97 is up but can't link to it: it can't reach h:109;/),
    ]);
    runtime.pass(60_000);
    rejected(info('m', -60_000), 'identity');
    runtime.pass(1_500);
    unlinkable.logReason();
    expect(logger.lines.at(-1)).toContain('another process calls itself m@h:109 too');
  });
});
