import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Refreshes } from '../../../lib/gateway/refreshes.js';
import { LEGACY_ISSUER, type TicketOrigin } from '../../../lib/gateway/tickets.js';

const TTL_MS = 300_000;
const HOUR_MS = 3_600_000;
const running = new Map<string, Node>();
let elapsedMs = 0;
let current: Node;

/** A gateway with its own wall clock. */
class Node {
  private readonly refreshes: Refreshes = new Refreshes({
    ticketTtlMs: TTL_MS,
    nodes: () => [...running.keys()],
    ask: async (node, query) => {
      const reply = running.get(node)!.enter().answer(query);
      this.enter();
      return reply;
    },
    refreshed() {},
  });

  constructor(
    readonly id: string,
    public aheadMs = 0,
  ) {
    elapsedMs += 10;
    running.set(id, this);
    this.enter().issuers.start(id);
    elapsedMs += 10;
  }

  /** Makes `Date.now()` read this node's clock. */
  enter(): Refreshes {
    current = running.get(this.id)!;
    return this.refreshes;
  }

  async join(peer: Node): Promise<Node> {
    await this.enter().catchUp(peer.id);
    return this;
  }

  ticket(): TicketOrigin {
    return this.enter().issuers.origin();
  }

  accepts(ticket: TicketOrigin): boolean {
    return !this.enter().issuers.mayHaveLostRefresh(ticket);
  }
}

beforeEach(() => {
  running.clear();
  vi.spyOn(performance, 'now').mockImplementation(() => elapsedMs);
  vi.spyOn(Date, 'now').mockImplementation(() => 1.8e12 + elapsedMs + (current?.aheadMs ?? 0));
});
afterEach(() => void vi.restoreAllMocks());

it("refuses a fast clock's ticket after an immediate restart, even if the slow node stopped first", async () => {
  const fast = await new Node('fast', 50_000).join(new Node('slow'));
  running.delete('slow');
  elapsedMs += 2_000;
  const ticket = fast.ticket();
  running.clear();
  const nodes = [new Node('slow'), new Node('fast', 50_000)];
  expect(nodes.map((node) => node.accepts(ticket))).toEqual([false, false]);
  await nodes[0]!.join(nodes[1]!);
  elapsedMs += 60_000;
  expect(nodes.map((node) => node.accepts(ticket))).toEqual([false, false]);
});

it("accepts connected nodes' new tickets immediately, whatever their clocks", async () => {
  const slow = new Node('slow');
  const fast = await new Node('fast', 50_000).join(slow);
  for (const ticket of [slow.ticket(), fast.ticket()])
    expect([slow.accepts(ticket), fast.accepts(ticket)]).toEqual([true, true]);
});

it('accepts only newer tickets on a node that starts alone, until it joins', async () => {
  const first = new Node('first');
  const earlier = first.ticket();
  const alone = new Node('alone');
  expect([alone.accepts(earlier), alone.accepts(first.ticket())]).toEqual([false, true]);
  await first.join(alone);
  expect(alone.accepts(earlier)).toBe(true);
});

it("refuses an unconnected node's new tickets only for as long as its clock is behind", () => {
  const [slow, alone] = [new Node('slow', -5_000), new Node('alone')];
  expect(alone.accepts(slow.ticket())).toBe(false);
  elapsedMs += 5_000;
  expect(alone.accepts(slow.ticket())).toBe(true);
});

it("ignores an unfit peer's clock", async () => {
  const node = await new Node('fit').join(new Node('unfit', -HOUR_MS));
  expect(new Node('alone').accepts(node.ticket())).toBe(true);
});

it.each([-HOUR_MS, 50_000])(
  'refuses an earlier ticket after correcting a clock that was off by %i ms',
  (aheadMs) => {
    const ticket = new Node('a', Math.max(0, aheadMs)).ticket();
    const restarted = new Node('a', aheadMs);
    restarted.aheadMs = 0;
    expect(restarted.accepts(ticket)).toBe(false);
  },
);

it("accepts an unconnected node's tickets a minute after starting with a wrong clock", () => {
  const node = new Node('a', HOUR_MS);
  node.aheadMs = 0;
  elapsedMs += 60_000;
  expect(node.accepts(new Node('b').ticket())).toBe(true);
});

it("passes on a stopped node's ID until its tickets have expired", async () => {
  const a = new Node('a');
  const b = await new Node('b').join(a);
  elapsedMs += HOUR_MS;
  const ticket = a.ticket();
  await new Node('a').join(b);
  running.delete('a');
  elapsedMs += TTL_MS;
  expect((await new Node('c').join(b)).accepts(ticket)).toBe(true);
  elapsedMs += HOUR_MS;
  const { known } = b.enter().issuers.report();
  expect(known.map(([issuer]) => issuer)).not.toContain(ticket[0]);
  elapsedMs += HOUR_MS;
  expect(b.enter().issuers.report().known).toHaveLength(1);
});

it("accepts an older release's tickets through a rolling deploy, but not after a restart", async () => {
  const ticket = [LEGACY_ISSUER, new Node('old').ticket()[1]] as const;
  const a = new Node('a');
  a.enter().issuers.addLegacyPeer('old');
  running.delete('old');
  const b = await new Node('b').join(a);
  expect([a.accepts(ticket), b.accepts(ticket), new Node('a').accepts(ticket)]).toEqual([true, true, false]);
});
