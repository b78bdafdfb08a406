import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as passed } from 'node:timers/promises';
import { Client } from 'pg';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import type { SwarmEvent } from '../../lib/common/events/index.js';
import { isSilence } from '../../lib/kernel/cluster/down-reasons.js';
import type { LoadSpec } from '../e2e/apps/overload-soak/loads.js';
import { whyNoServer } from '../e2e/stores/support/database-server.js';
import type { AppProcess } from '../e2e/support/app-process.js';
import { AppSwarm } from '../e2e/support/app-swarm.js';
import { startServer } from '../e2e/support/databases.js';
import { anomaliesOf, grouped } from '../network/history/support/checker.js';
import type { Call } from '../network/history/support/history.js';
import { waitUntil } from '../support/wait-until.js';

const LOGS = new URL('../../build/overload/', import.meta.url);
const HOSTS = 3;
const STORED = Array.from({ length: 600 }, (_, index) => `stored-${index}`);
const REPLICATED = Array.from({ length: 120 }, (_, index) => `replicated-${index}`);
const MIXED = REPLICATED.flatMap((name, index) => [name, STORED[index]!]);

/** Calls per second. The handlers and the database wait for the clock, so these hold on a slow machine. */
const CAPACITY = { worker: 20, node: 50, database: 90 };
const OVERLOAD_MS = 11_000;
/** Slightly more than the call timeout. By then, a queue that never refuses a call has stopped replying in time. */
const SETTLED_MS = 6_000;
const LOCK_MS = 6_000;
/** A load has recovered once this many seconds' worth of its calls have succeeded in a row. */
const RECOVERED_SECONDS = 2;
/** The slow database needs about 15 seconds to catch up. */
const RECOVERY_MS = 45_000;
const THROTTLE = { runMs: 20, stopMs: 40 };

class Soak {
  readonly calls: Call[] = [];
  /** Every process, including those that have exited. */
  private readonly processes: AppProcess[];
  /** The nodes that have been told to stop. */
  private readonly stopped = new Set<string>();
  private lastLabel = 0;

  constructor(
    private readonly swarm: AppSwarm,
    readonly client: AppProcess,
  ) {
    this.processes = [...swarm.apps];
  }

  get hosts(): AppProcess[] {
    return this.swarm.apps.filter((app) => app !== this.client);
  }

  /** The `node-down` and `state-lost` events of all processes. */
  get events(): SwarmEvent[] {
    return this.processes.flatMap(({ output }) =>
      Array.from(output.matchAll(/^event (.*)$/gm), ([, json]) => JSON.parse(json!) as SwarmEvent),
    );
  }

  /** True if the event reports a node that has shut down. On a slow machine, it may not get to say goodbye. */
  isDeparture(event: SwarmEvent): boolean {
    return event.type === 'node-down' && this.stopped.has(event.node) && !isSilence(event.reason);
  }

  saveLogs(): void {
    rmSync(LOGS, { recursive: true, force: true });
    mkdirSync(LOGS, { recursive: true });
    for (const { pid, output } of this.processes) writeFileSync(new URL(`${pid}.log`, LOGS), output);
    writeFileSync(new URL('calls.json', LOGS), JSON.stringify(this.calls));
  }

  /** Starts a load. `stop` resolves to its calls once they have ended. */
  async offer(spec: LoadSpec): Promise<{ label: string; stop(): Promise<Call[]> }> {
    const label = String(++this.lastLabel);
    await this.client.ask('startLoad', label, spec);
    const stop = async (): Promise<Call[]> => {
      const calls = await this.client.ask<Call[]>('stopLoad', label);
      this.calls.push(...calls);
      return calls;
    };
    return { label, stop };
  }

  /** Offers five times the capacity, and then half of it. */
  async overload(phase: 'worker' | 'node', names: readonly string[], pattern: string): Promise<void> {
    const capacity = CAPACITY[phase];
    const load = await this.offer({ names, pattern, perSecond: 5 * capacity });
    await passed(OVERLOAD_MS);
    const [calls] = await Promise.all([
      load.stop(),
      this.expectRecovery(phase, { names, pattern, perSecond: capacity / 2 }),
    ]);
    const settled = calls.filter(({ start }) => start >= calls[0]!.start + SETTLED_MS);
    const outcomes = outcomesOf(settled);
    const replies = (capacity * (OVERLOAD_MS - SETTLED_MS)) / 1_000;
    console.log(`${phase}: ${JSON.stringify(outcomes)}, with a capacity of ${replies}`);
    expect.soft(outcomes['ok'] ?? 0, `replies of the overloaded ${phase}`).toBeGreaterThan(replies / 4);
    expect.soft(outcomes['ERR_SWARM_MAILBOX_FULL'] ?? 0, `refusals of the ${phase}`).toBeGreaterThan(0);
  }

  async expectRecovery(phase: string, spec: LoadSpec): Promise<void> {
    const startedAt = performance.now();
    const load = await this.offer(spec);
    const hasRecovered = async (): Promise<boolean> =>
      (await this.client.ask<number>('streakOf', load.label)) >= RECOVERED_SECONDS * spec.perSecond;
    await expect
      .soft(waitUntil(hasRecovered, `calls succeed after the ${phase} phase`, RECOVERY_MS))
      .resolves.toBeUndefined();
    const tookMs = Math.round(performance.now() - startedAt);
    console.log(
      `${phase}: recovery took ${tookMs} ms, with ${JSON.stringify(outcomesOf(await load.stop()))}`,
    );
  }

  /** Replaces every host, while all hosts get a third of their CPU time. */
  async deployThrottled(): Promise<void> {
    const throttle = new AbortController();
    const throttling = this.throttleUntil(throttle.signal);
    try {
      for (const old of this.hosts) {
        this.processes.push(await this.swarm.add());
        await this.swarm.all('ready', HOSTS + 2);
        this.stopped.add(old.node);
        await this.swarm.terminate(old);
        // A drain that times out counts as a crash, and a state survives only one of those at a time.
        await this.swarm.all('settled');
      }
    } finally {
      throttle.abort();
      await throttling;
    }
  }

  private async throttleUntil(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const { hosts } = this;
      for (const host of hosts) host.signal('SIGSTOP');
      await passed(THROTTLE.stopMs);
      for (const host of hosts) host.signal('SIGCONT');
      await passed(THROTTLE.runMs);
    }
  }
}

function outcomesOf(calls: readonly Call[]): Record<string, number> {
  const byOutcome = grouped(calls, ({ error = 'ok' }) => error);
  return Object.fromEntries(Array.from(byOutcome, ([outcome, { length }]) => [outcome, length]));
}

async function whileLocked(port: number, work: () => Promise<void>): Promise<void> {
  const session = new Client({ host: '127.0.0.1', port, user: 'postgres' });
  await session.connect();
  try {
    await session.query('begin; lock table swarm.workers');
    await work();
  } finally {
    await session.end();
  }
}

it.skipIf(whyNoServer('postgres'))(
  'survives overload and a throttled deploy with an exact ledger',
  async () => {
    const { port } = await startServer('postgres');
    const swarm = await AppSwarm.boot(HOSTS, { app: 'overload-soak.app', env: { DATABASE: String(port) } });
    onTestFinished(() => swarm.end());
    const client = await swarm.add({ HOSTING: 'false' });
    await swarm.all('ready', HOSTS + 1);
    const soak = new Soak(swarm, client);
    onTestFailed(() => soak.saveLogs());
    const names = [...STORED, ...REPLICATED];
    const nodes = await client.ask<Record<string, string>>('register', names);
    const background = await soak.offer({ names: MIXED, pattern: 'append', perSecond: 20 });

    await soak.overload('worker', [REPLICATED[0]!], 'waitAndAppend');

    const onOneNode = MIXED.filter((name) => nodes[name] === soak.hosts[0]!.node);
    await soak.overload('node', onOneNode, 'computeAndAppend');

    await swarm.all('slowDatabase', (1_000 * HOSTS) / CAPACITY.database);
    const burst = await soak.offer({ names: STORED, pattern: 'append', perSecond: 1.2 * CAPACITY.database });
    await whileLocked(port, () => passed(LOCK_MS));
    const steady = { names: STORED, pattern: 'append', perSecond: CAPACITY.database / 3 };
    const [stalled] = await Promise.all([burst.stop(), soak.expectRecovery('database', steady)]);
    expect
      .soft(
        stalled.some(({ error }) => error),
        'the lock has failed calls',
      )
      .toBe(true);
    await swarm.all('slowDatabase', 0);

    await soak.deployThrottled();
    await soak.expectRecovery('deploy', { names: MIXED, pattern: 'append', perSecond: 50 });
    console.log(`background: ${JSON.stringify(outcomesOf(await background.stop()))}`);

    const finals = await client.ask<Record<string, number[]>>('finals', names);
    expect.soft(anomaliesOf({ calls: soak.calls, finals, losses: [] }).slice(0, 10)).toEqual([]);
    const { events } = soak;
    expect.soft(events.filter((event) => !soak.isDeparture(event))).toEqual([]);
    expect(events.filter((event) => soak.isDeparture(event)).length).toBeGreaterThanOrEqual(HOSTS);
  },
);
