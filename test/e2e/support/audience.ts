// Follows a journal's feed while its nodes are killed and replaced, and checks what the subscribers rebuild.
import { expect } from 'vitest';
import type { SwarmSnapshot } from '../../../lib/kernel/monitoring/swarm-snapshot.interface.js';
import { freePort } from '../../support/free-port.js';
import { waitUntil } from '../../support/wait-until.js';
import type { Progress } from '../apps/realtime/subscriber.js';
import type { Writes } from '../apps/realtime/writers.js';
import type { AppProcess } from './app-process.js';
import { type AppEnvironment, AppSwarm } from './app-swarm.js';
import { PATIENT_ENV } from './patience.js';

const HOSTS = 3;
const SUBSCRIBERS_ON_CLIENT = 300;
const SUBSCRIBERS_PER_HOST = 100;
/** The events that each subscriber must receive between two failures, so that snapshots alone can't pass. */
const EVENTS_PER_STEP = 50;

/** The entry of a handler that is killed before it returns. The writers' entries are positive. */
const UNSAVED_ENTRY = -1;

export class Audience {
  private readonly swarm: AppSwarm;
  /** A client-only node. Its writers and subscribers outlive every host. */
  private client!: AppProcess;

  constructor(env: AppEnvironment) {
    this.swarm = new AppSwarm({ app: 'realtime.app', env: { ...PATIENT_ENV, ...env } });
  }

  /** The nodes that host workers, oldest first. */
  private get hosts(): AppProcess[] {
    return this.swarm.apps.filter((app) => app !== this.client);
  }

  /** Starts the nodes, the writers, and subscribers on every node. */
  async begin(): Promise<void> {
    [this.client] = await Promise.all([
      this.swarm.add({ HOSTING: 'false' }),
      ...Array.from({ length: HOSTS }, () => this.startHost()),
    ]);
    await this.swarm.all('ready', HOSTS + 1);
    await this.client.ask('register', 'journal', 'Journal');
    await this.client.ask('startWriting');
    await this.client.ask('subscribe', SUBSCRIBERS_ON_CLIENT);
    for (const host of this.hosts) await host.ask('subscribe', SUBSCRIBERS_PER_HOST);
    await this.eventsFlow();
  }

  /** Replaces every host in a rolling deploy. */
  async deploy(): Promise<void> {
    for (const old of this.hosts) {
      await this.addHost();
      await this.eventsFlow();
      await this.swarm.terminate(old);
      await this.eventsFlow();
    }
  }

  /** Kills the journal's node once the replicas are restored, and starts a replacement at the same address. */
  async killHost(when: 'at any time' | 'during a handler'): Promise<void> {
    let victim: AppProcess | undefined;
    await waitUntil(
      async () => (victim = await this.settledHost()) !== undefined,
      'the journal is on its owner and has its replicas',
    );
    if (when === 'during a handler') {
      await this.client.ask('appendAndHang', UNSAVED_ENTRY);
      await waitUntil(
        async () => (await this.client.ask<number[]>('read')).includes(UNSAVED_ENTRY),
        'the handler has emitted its event',
      );
    }
    const { node } = victim!;
    const before = await this.client.ask<Progress[]>('progress');
    await this.swarm.kill(victim!);
    await this.addHost({ PORT: node.slice(node.lastIndexOf(':') + 1) });
    await this.everySubscriber(
      'gets a snapshot from the new activation',
      ({ snapshots }, index) => snapshots > before[index]!.snapshots,
      [this.client],
    );
    await this.eventsFlow();
  }

  /** Stops the writers, and checks the journal against their calls and every subscriber against the journal. */
  async finish(): Promise<void> {
    const { acknowledged, failures } = await this.client.ask<Writes>('stopWriting');
    const excused = new Set(['ERR_SWARM_CALL_INTERRUPTED', 'ERR_SWARM_NODE_UNAVAILABLE']);
    expect(Object.entries(failures).filter(([code]) => !excused.has(code))).toEqual([]);
    const entries = await this.client.ask<number[]>('read');
    const distinct = new Set(entries);
    expect(distinct.size).toBe(entries.length);
    expect(distinct.has(UNSAVED_ENTRY)).toBe(false);
    expect(acknowledged.filter((entry) => !distinct.has(entry))).toEqual([]);

    await this.everySubscriber('catches up', ({ length }) => length >= entries.length);
    expect(await this.client.ask('countEqual', entries)).toBe(SUBSCRIBERS_ON_CLIENT);
    for (const host of this.hosts) expect(await host.ask('countEqual', entries)).toBe(SUBSCRIBERS_PER_HOST);
  }

  end(): Promise<void> {
    return this.swarm.end();
  }

  private async startHost(env: AppEnvironment = {}): Promise<AppProcess> {
    return this.swarm.add({ PORT: String(await freePort()), ...env });
  }

  private async addHost(env: AppEnvironment = {}): Promise<void> {
    const host = await this.startHost(env);
    await host.ask('ready', this.swarm.apps.length);
    await host.ask('subscribe', SUBSCRIBERS_PER_HOST);
  }

  /** Waits until every subscriber has received a run of new events. */
  private async eventsFlow(): Promise<void> {
    const { length: before } = await this.client.ask<number[]>('read');
    await this.everySubscriber(
      'receives new events',
      ({ events, length }) => events >= EVENTS_PER_STEP && length >= before + EVENTS_PER_STEP,
    );
  }

  /** Waits until the condition holds for every subscriber on `apps`. Fails as soon as one has a fault. */
  private async everySubscriber(
    what: string,
    condition: (progress: Progress, index: number) => boolean,
    apps = this.swarm.apps,
  ): Promise<void> {
    for (const app of apps) {
      await waitUntil(async () => {
        const all = await app.ask<Progress[]>('progress');
        expect(
          all.find(({ fault }) => fault !== undefined),
          app.node,
        ).toBeUndefined();
        return all.every(condition);
      }, `every subscriber on ${app.node} ${what}`);
    }
  }

  /** Returns the journal's node, or `undefined` while membership, placement, or replicas are changing. */
  private async settledHost(): Promise<AppProcess | undefined> {
    if ((await this.swarm.all<boolean>('isOnOwner', 'journal')).includes(false)) return undefined;
    const snapshots = await this.swarm.all<SwarmSnapshot>('inspect');
    const isSettled = snapshots.every(
      ({ nodes, ring, moves, copies, exceeded, missing }) =>
        nodes.every(({ status }) => status === 'up') &&
        ring.length === HOSTS &&
        // Until the newest node has its seat, one more crash would cost the quorum.
        exceeded.length === 0 &&
        missing.length === 0 &&
        moves.length === 0 &&
        copies.lacking === 0,
    );
    const running = this.swarm.apps.filter((_, index) => snapshots[index]!.workers > 0);
    return isSettled && running.length === 1 ? running[0] : undefined;
  }
}
