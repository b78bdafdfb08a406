// Drives pages through stalls, late frames, paused scripts, and refreshed tickets. `GATEWAY_SEEDS` sets the number of runs.
import { expect, it, onTestFinished, vi } from 'vitest';
import type { RemoteWorker, SwarmClientError } from '../../../lib/client/index.js';
import { ClientSocket } from '../../../lib/gateway/client-socket.js';
import { CallerRefs } from '../../../lib/gateway/caller-refs.js';
import { LiveResult } from '../../../lib/gateway/live-result.js';
import { Random } from '../../unit/transport/support/random.js';
import { type Tab, VirtualWeb } from './support/virtual-web.js';

const SEEDS = Array.from({ length: Number(process.env['GATEWAY_SEEDS'] ?? 4) }, (_, at) => at + 1);
const STEPS = 120;

async function run(seed: number): Promise<void> {
  const web = await VirtualWeb.start({
    ticketTtlMs: 90_000,
    swarm: { workerDefaults: { rollbackOnError: seed % 2 === 0 } },
  });
  const [random, jitter] = [new Random(seed), new Random(seed + 1e6)];
  const { random: original } = Math;
  Math.random = () => jitter.below(1e6) / 1e6;
  onTestFinished(() => void (Math.random = original));
  /** How often each call may have been applied, according to its outcome. */
  const allowed: number[][] = [];
  const results = new Map<Tab, string[]>();
  const open = new Set<Tab>();

  function visit(): void {
    const tab = web.newTab(`user ${web.tabs.length}`);
    results.set(tab, []);
    open.add(tab);
    tab.run((wallet) => {
      wallet.enter(0);
      wallet.live('view').subscribe((view) => results.get(tab)?.push(JSON.stringify(view)));
    });
  }
  function call(worker: RemoteWorker, method: string): void {
    const label = allowed.push([]) - 1;
    worker.call(method, label, { timeoutMs: random.pick([3_000, 30_000, 60_000]) }).then(
      () => (allowed[label] = [1]),
      ({ code }: SwarmClientError) =>
        (allowed[label] =
          code === 'ERR_SWARM_OUTCOME_UNKNOWN' ? [0, 1] : code === 'ERR_SWARM_IDEMPOTENCY' ? [1] : [0]),
    );
  }
  function show(tab: Tab): void {
    tab.resume();
    tab.fire('pageshow');
    open.add(tab);
  }
  function leave(tab: Tab): void {
    tab.resume();
    tab.fire('pagehide');
    tab.pause();
    open.delete(tab);
  }
  const pay = (tab: Tab): void => tab.task(() => call(tab.wallet, random.pick(['pay', 'pay', 'ponder'])));
  const checkOut = (tab: Tab): void => tab.task(() => call(tab.client.worker('cart'), 'checkOut'));
  const heal = (tab: Tab): void => tab.lines.forEach((line) => line.stall(false));
  /** Makes a call whose frame outlives its connection, and gives the resend time for its answer. */
  async function strand(tab: Tab): Promise<void> {
    show(tab);
    tab.line.stall(false);
    tab.task(() => call(tab.client.worker('cart'), 'note'));
    await web.advance(1_000);
    web.books.refuser = random.pick([undefined, 'guard', 'handler'] as const);
    tab.line.stall();
    random.pick([pay, checkOut])(tab);
    await web.advance(25);
    tab.line.socket.terminate();
    await web.advance(1_000);
    web.books.refuser = undefined;
  }
  const actions: Array<(tab: Tab) => unknown> = [
    ...[pay, pay, pay, checkOut, strand, strand, heal, heal, heal, show, show],
    ({ line }) => (random.pick([line.up, line.down]).isStalled = true),
    (tab) => tab.pause(),
    leave,
    async ({ user }) => {
      await web.site.gateway.refresh(user);
      for (const gateway of web.gateways) gateway.refreshed(user);
    },
  ];

  for (let tabs = 0; tabs < 3; tabs++) visit();
  await web.advance(500);
  for (let step = 0; step < STEPS; step++) {
    await random.pick(actions)(random.pick(web.tabs));
    await web.advance(random.pick([0, 25, 25, 100, 500, 2_000]));
  }
  web.tabs.forEach(heal);
  open.forEach(show);
  visit();
  await web.advance(500);
  leave(web.tabs.at(-1)!);
  await web.advance(20_000);
  expect(await web.ask('online'), 'members').toEqual(Array.from(open, ({ user }) => user).toSorted());

  web.tabs.forEach(show);
  await web.advance(15_000);
  const counts = allowed.map((_, label) => web.books.applied.filter((other) => other === label).length);
  expect(
    counts.flatMap((count, label) =>
      allowed[label]?.includes(count) ? [] : { label, count, allowed: allowed[label] },
    ),
    'calls',
  ).toEqual([]);
  expect(counts.filter(Boolean).length).toBeGreaterThan(5);
  for (const seen of results.values()) {
    expect(
      seen.filter((view) => !web.books.views.has(view)),
      'results',
    ).toEqual([]);
    expect(seen.at(-1)).toBe([...web.books.views].at(-1));
  }
}

it.each(SEEDS)('keeps calls, results, and members right with seed %i', run);

const { refTo } = CallerRefs.prototype;
const { patchFrom } = LiveResult.prototype;

it.each([
  {
    bug: "a resend's failure leaves its key unused",
    oracle: 'calls',
    inject: () =>
      vi.spyOn(CallerRefs.prototype, 'refTo').mockImplementation(function (this: CallerRefs, incarnation) {
        return refTo.call(this, incarnation, false);
      }),
  },
  {
    bug: 'a first attempt reaches any incarnation',
    oracle: 'calls',
    inject: () =>
      vi.spyOn(CallerRefs.prototype, 'refTo').mockImplementation(function (
        this: CallerRefs,
        incarnation,
        isResent,
      ) {
        return isResent ? refTo.call(this, incarnation, true) : this.ref;
      }),
  },
  {
    bug: 'a patch is wrong',
    oracle: 'results',
    inject: () =>
      vi.spyOn(LiveResult.prototype, 'patchFrom').mockImplementation(function (this: LiveResult, base) {
        return patchFrom.call(this, base).replace('label', 'table');
      }),
  },
  {
    bug: 'a cached page stays connected',
    oracle: 'members',
    inject: () => vi.spyOn(ClientSocket.prototype, 'pageLeft').mockReturnValue(),
  },
])('notices if $bug', async ({ oracle, inject }) => {
  const mutation = inject();
  onTestFinished(() => mutation.mockRestore());
  await expect(run(1)).rejects.toThrow(`${oracle}:`);
});
