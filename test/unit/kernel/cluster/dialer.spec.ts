import { describe, expect, it } from 'vitest';
import { Dialer } from '../../../../lib/kernel/cluster/dialer.js';
import { SlowSources } from '../../../../lib/kernel/cluster/slow-sources.js';
import { JoinBarrier } from '../../../../lib/kernel/cluster/join-barrier.js';
import { Members, newMember } from '../../../../lib/kernel/cluster/members.js';
import type { DiscoveryProvider } from '../../../../lib/discovery/discovery-provider.interface.js';
import {
  seededRandom,
  VirtualRuntime,
  VirtualScheduler,
} from '../../../../lib/common/runtime/virtual-runtime.js';
import { addressKey, type Address, type NodeInfo } from '../../../../lib/protocol/node-info.js';
import type { DialOutcome, Transport } from '../../../../lib/protocol/transport.interface.js';
import { indescribable } from '../../../support/indescribable.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';

const PEER: Address = { host: 'h', port: 1 };
const REFUSED: DialOutcome = { kind: 'refused', message: 'nobody is there' };
const LINKED: DialOutcome = { kind: 'linked', peer: PEER as NodeInfo };

/**
 * Creates a dialer whose dials finish immediately with the result in `outcomes`. Dials without an entry never
 * finish.
 */
function make(
  providers: readonly DiscoveryProvider[] = [],
  { random = () => 0.5, isJoining = true }: { random?: () => number; isJoining?: boolean } = {},
) {
  const scheduler = new VirtualScheduler(random);
  const runtime = new VirtualRuntime(scheduler);
  const outcomes = new Map<string, DialOutcome>();
  const dials: Array<{ key: string; at: number }> = [];
  const linked = new Set<string>();
  let rounds = 0;
  const transport = {
    dial(address: Address) {
      const key = addressKey(address);
      dials.push({ key, at: runtime.now() });
      const outcome = outcomes.get(key);
      if (outcome) runtime.defer(() => dialer.dialEnded(address, outcome));
    },
  } as Transport;
  const view = {
    isAddressLinked: (key: string) => linked.has(key),
    isNodeLinked: (id: string) => linked.has(id),
    isJoining: () => isJoining,
    isJoiningLong: () => false,
    unlinkableAddresses: () => [],
    roundEnded: () => void rounds++,
  };
  const logger = new QuietLogger();
  const slow = new SlowSources(runtime, 30_000);
  const dialer: Dialer = new Dialer(runtime, transport, providers, view, logger, slow);
  return { dialer, slow, scheduler, dials, outcomes, linked, logger, rounds: () => rounds };
}

function provider(candidates: () => Promise<readonly Address[]>): DiscoveryProvider {
  return { name: 'test', candidates };
}

describe('a node without peers', () => {
  it.each([
    ['immediately if an exact discovery finds nobody', true, async () => [], true],
    ['after aloneAfterMs if another discovery finds nobody', false, async () => [], false],
    ["after aloneAfterMs if a candidate doesn't respond", true, async () => [PEER], false],
    ['after aloneAfterMs if discovery fails', true, () => Promise.reject(new Error('EMFILE')), false],
  ])('starts %s', async (_, isDiscoveryExact, candidates, isImmediate) => {
    const { dialer, scheduler, outcomes } = make([provider(candidates)]);
    outcomes.set('h:1', REFUSED);
    const barrier = new JoinBarrier({
      ...{ dialer, isDiscoveryExact, minNodes: 1, aloneAfterMs: 1_000, listeningSince: scheduler.now },
      isSearching: undefined,
      transport: {},
      members: new Members(newMember(PEER as NodeInfo, 'joining', 0)),
      expected: { isAnyAwaited: false, awaited: () => [].values() },
      outdated: { problem: undefined },
      secondRead: { isComplete: () => true, reset: () => undefined, unreadPeers: [] },
      slowSources: () => [],
      unlinkable: { isAny: false, ids: () => [] },
      memberLists: () => ({ isAnyUnread: false, unreadPeers: () => [] }),
    });
    expect(barrier.isOpen()).toBe(false);
    dialer.start();
    await scheduler.advance(10);
    expect(barrier.isOpen()).toBe(isImmediate);
    await scheduler.advance(1_300);
    expect(barrier.isOpen()).toBe(true);
  });
});

describe('Dialer', () => {
  it('waits for a provider that always replies too late, until its candidates are dialed', async () => {
    const { dialer, slow, scheduler, dials } = make([
      provider(
        () => new Promise((resolve) => void scheduler.schedule(scheduler.now + 5_000, () => resolve([PEER]))),
      ),
    ]);
    dialer.start();
    await scheduler.advance(8_000);
    expect(dials.map(({ key }) => key)).toEqual(['h:1']);
    expect(slow.awaited()).toEqual(['test']);
    dialer.dialEnded(PEER, REFUSED);
    expect(slow.awaited()).toEqual([]);
  });

  it('waits only once for an address that accepts connections but never replies', async () => {
    const { dialer, slow, scheduler } = make();
    const report = (hasReplied: boolean) => dialer.dialEnded(PEER, { kind: 'slow', message: '', hasReplied });
    report(false);
    await scheduler.advance(29_000);
    expect(slow.awaited()).toEqual(['h:1']);
    dialer.dialEnded(PEER, { kind: 'unreachable', message: '' });
    report(false);
    expect(slow.awaited()).toEqual([]);
    report(true);
    expect(slow.awaited()).toEqual(['h:1']);
  });

  it("dials every discovered address that isn't linked, in each round", async () => {
    const other: Address = { host: 'h', port: 2 };
    const { dialer, scheduler, dials, outcomes, linked, rounds } = make([
      provider(async () => [PEER, other]),
    ]);
    outcomes.set('h:1', REFUSED).set('h:2', REFUSED);
    linked.add('h:2');
    dialer.start();
    await scheduler.advance(1_000);
    expect(rounds()).toBeGreaterThan(3);
    expect(new Set(dials.map(({ key }) => key))).toEqual(new Set(['h:1']));
  });

  it('keeps querying providers at random intervals of one to three seconds', async () => {
    const asked: number[] = [];
    const { dialer, scheduler } = make(
      [
        provider(async () => {
          asked.push(scheduler.now);
          if (asked.length % 7 === 0) throw new Error('no network');
          return [];
        }),
      ],
      { random: seededRandom(3), isJoining: false },
    );
    dialer.start();
    await scheduler.advance(3_600_000);
    const pauses = asked.slice(1).map((at, index) => at - asked[index]!);
    expect(asked.at(-1)).toBeGreaterThan(3_600_000 - 3_000);
    expect(Math.min(...pauses)).toBeGreaterThanOrEqual(1_000);
    expect(Math.max(...pauses)).toBeLessThanOrEqual(3_000);
    expect(new Set(pauses.map((pause) => Math.round(pause / 100))).size).toBeGreaterThan(15);
  });

  it('waits for every dial to finish before ending a round', async () => {
    const { dialer, scheduler, rounds } = make([provider(async () => [PEER])]);
    dialer.start();
    await scheduler.advance(5_000);
    expect(rounds()).toBe(0);
    expect(dialer.lastRoundStartedAt).toBeUndefined();
    dialer.dialEnded(PEER, REFUSED);
    expect(rounds()).toBe(1);
    expect(dialer.lastRoundStartedAt).toBe(0);
  });

  it('spreads a very long address list over several discovery rounds', async () => {
    const dead = Array.from({ length: 20_000 }, (_, index) => ({ host: 'dead', port: index }));
    const short = Array.from({ length: 3 }, (_, index) => ({ host: 'short', port: index }));
    const { dialer, scheduler, dials, outcomes, rounds } = make([
      provider(async () => dead),
      provider(async () => short),
    ]);
    for (const address of [...dead, ...short]) outcomes.set(addressKey(address), REFUSED);
    dialer.start();
    await scheduler.runUntil(() => rounds() === 1, 1_000);
    const keysOf = (addresses: readonly Address[]): string[] => addresses.map(addressKey);
    expect(dials.map(({ key }) => key).sort()).toEqual(
      [...keysOf(dead.slice(0, 512)), ...keysOf(short)].sort(),
    );
    await scheduler.runUntil(() => rounds() === 40, 40_000);
    expect(new Set(dials.map(({ key }) => key)).size, 'all').toBe(20_003);
    expect(dials.filter(({ key }) => key === 'short:2')).toHaveLength(40);
  });

  it('skips linked nodes in a long address list', async () => {
    const many = Array.from({ length: 600 }, (_, index) => ({ host: 'h', port: index }));
    const { dialer, scheduler, dials, linked, outcomes, rounds } = make([provider(async () => many)]);
    for (const address of many) outcomes.set(addressKey(address), REFUSED);
    for (const address of many.slice(0, 500)) linked.add(addressKey(address));
    dialer.start();
    await scheduler.runUntil(() => rounds() === 1, 1_000);
    expect(dials.map(({ key }) => key)).toEqual(many.slice(500).map(addressKey));
  });

  it('yields to the event loop while it dials many addresses', async () => {
    const many = Array.from({ length: 512 }, (_, index) => ({ host: 'h', port: index }));
    const runtime = new ManualRuntime();
    let dials = 0;
    const dial = (): void => {
      dials++;
      runtime.spend(1);
    };
    const view = {
      isAddressLinked: () => false,
      isNodeLinked: () => false,
      isJoining: () => true,
      isJoiningLong: () => false,
      unlinkableAddresses: () => [],
      roundEnded: () => undefined,
    };
    const logger = new QuietLogger();
    new Dialer(
      runtime,
      { dial } as unknown as Transport,
      [provider(async () => many)],
      view,
      logger,
      new SlowSources(runtime, 30_000),
    ).start();
    await new Promise(setImmediate);
    expect(dials).toBeLessThan(20);
    runtime.pass(1_000);
    expect(dials).toBe(512);
    expect(runtime.longestTaskMs).toBeLessThan(20);
  });

  it('skips a provider that rejects, throws, hangs, or returns an invalid address', async () => {
    const bad: ReadonlyArray<() => Promise<unknown>> = [
      () => Promise.reject(new Error('no network')),
      () => {
        throw new Error('no network');
      },
      () => new Promise(() => undefined),
      async () => undefined,
      async () => [undefined],
      async () => ['h:1'],
      async () => [{ host: 'h' }],
    ];
    const providers = bad.map((candidates) => provider(candidates as () => Promise<readonly Address[]>));
    const { dialer, scheduler, dials, outcomes, rounds } = make([...providers, provider(async () => [PEER])]);
    outcomes.set('h:1', REFUSED);
    dialer.start();
    await scheduler.advance(10_000);
    expect(rounds()).toBeGreaterThan(2);
    expect(new Set(dials.map(({ key }) => key))).toEqual(new Set(['h:1']));
    expect(dialer.explain().join()).toContain('test');
  });

  it('dials each address once per round, without waiting for slow providers', async () => {
    const silent = provider(() => new Promise(() => undefined));
    const { dialer, scheduler, dials, outcomes, rounds } = make([
      silent,
      provider(async () => [PEER]),
      provider(async () => [PEER]),
    ]);
    outcomes.set('h:1', REFUSED);
    dialer.start();
    await scheduler.advance(1_000);
    expect(dials).toEqual([{ key: 'h:1', at: 0 }]);
    expect(rounds()).toBe(0);
    await scheduler.advance(1_000);
    expect(rounds()).toBe(1);
  });

  it("backs off from a linked node's alias address until that node is lost", async () => {
    const { dialer, scheduler, dials, outcomes, linked } = make([provider(async () => [PEER])], {
      isJoining: false,
    });
    const nodeAt = (host: string): NodeInfo => ({ id: `${host}@${host}:7`, host, port: 7 }) as NodeInfo;
    outcomes.set('h:1', { kind: 'known', peer: nodeAt('a') });
    linked.add('a@a:7').add('b@b:7');
    dialer.start();
    await scheduler.advance(600_000);
    expect(dials.length).toBeLessThan(20);

    // The address may be a load balancer, and only dialing it can reveal the other nodes behind it.
    outcomes.set('h:1', { kind: 'known', peer: nodeAt('b') });
    await scheduler.advance(63_000);
    const found = dials.length;
    await scheduler.advance(5_000);
    expect(dials.length).toBeGreaterThan(found);

    await scheduler.advance(600_000);
    const before = dials.length;
    linked.delete('b@b:7');
    await scheduler.advance(10_000);
    expect(dials.length).toBeGreaterThan(before + 3);
  });

  it('dials every address in each round while joining, even one that led back to this node', async () => {
    const { dialer, scheduler, dials, outcomes, linked, rounds } = make([provider(async () => [PEER])]);
    outcomes.set('h:1', { kind: 'known', peer: { id: 'self', host: 'me', port: 7 } as NodeInfo });
    linked.add('self');
    dialer.start();
    await scheduler.advance(1_000);
    expect([rounds(), dials.length]).toEqual([6, 6]);
  });

  it('redials with exponential backoff until the address is linked', async () => {
    const { dialer, scheduler, dials, outcomes, linked } = make();
    outcomes.set('h:1', REFUSED);
    dialer.dialUntilLinked(PEER);
    dialer.dialUntilLinked(PEER);
    expect(dials).toHaveLength(1);
    await scheduler.advance(10_000);
    const pauses = dials.slice(1).map(({ at }, index) => at - dials[index]!.at);
    expect(pauses[0]).toBeLessThan(100);
    expect(Math.max(...pauses)).toBeLessThanOrEqual(1_500);
    expect(pauses.at(-1)).toBeGreaterThan(pauses[0]!);
    const before = dials.length;
    linked.add('h:1');
    await scheduler.advance(10_000);
    expect(dials).toHaveLength(before);
  });

  it('stops redialing after stopDialing()', async () => {
    const { dialer, scheduler, dials, outcomes } = make();
    outcomes.set('h:1', REFUSED);
    dialer.dialUntilLinked(PEER);
    await scheduler.advance(0);
    dialer.stopDialing(PEER);
    expect(dialer.isIdle).toBe(true);
    await scheduler.advance(10_000);
    expect(dials).toHaveLength(1);
  });

  it('keeps dialing a lost member until it links', async () => {
    const { dialer, scheduler, dials, outcomes } = make([provider(async () => [])]);
    outcomes.set('h:1', REFUSED);
    dialer.rememberLost(PEER);
    dialer.start();
    await scheduler.advance(2_000);
    expect(dials.length).toBeGreaterThan(1);
    outcomes.set('h:1', LINKED);
    await scheduler.advance(2_000);
    const before = dials.length;
    await scheduler.advance(2_000);
    expect(dials).toHaveLength(before);
  });

  it('ends a round even if a provider throws a non-Error value', async () => {
    for (const thrown of Object.values(indescribable())) {
      const { dialer, scheduler, rounds } = make([provider(() => Promise.reject(thrown as Error))]);
      dialer.start();
      await scheduler.advance(1_000);
      expect(rounds()).toBeGreaterThan(1);
    }
  });

  it('explains why no node was found', async () => {
    expect(make().dialer.explain().join()).toContain('no discovery');
    const { dialer, scheduler, outcomes } = make([provider(async () => [PEER])]);
    outcomes.set('h:1', REFUSED);
    dialer.start();
    await scheduler.advance(0);
    expect(dialer.explain()).toEqual(['h:1: nobody is there']);
  });
});
