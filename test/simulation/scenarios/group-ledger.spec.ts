// Callers and handlers change a worker's groups while its nodes fail. Every acknowledged change must last.
import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import {
  DEFAULT_SUPERVISION,
  type WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, storedGroups } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

type Failure = 'crash' | 'deploy' | 'pause' | 'suspension' | 'partition';
interface Setup {
  readonly worker: Partial<WorkerDefinition>;
  readonly failures: readonly Failure[];
  readonly rejectsRoster?: boolean;
}

const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 4) }, (_, at) => at + 1);
const ALL: Failure[] = ['crash', 'deploy', 'pause', 'suspension', 'partition'];
const QUORUM = staticQuorumRing({ size: 2 });
const STATELESS = { fields: [] };
const SETUPS: Record<string, Setup> = {
  'a worker without state': { worker: STATELESS, failures: ['crash', 'deploy', 'pause'] },
  'a store and a worker without state': {
    worker: { ...STATELESS, isStored: true },
    failures: ['crash', 'deploy', 'pause'],
  },
  'partitions and no state': { worker: STATELESS, failures: ['pause', 'partition'] },
  'partitions and replicas': {
    worker: { isReplicated: true },
    failures: ['pause', 'partition'],
  },
  'a stored worker': { worker: { isStored: true }, failures: ALL },
  'a worker that sleeps': { worker: { isStored: true, idleMs: 2_500 }, failures: ALL },
  'a concurrent worker': { worker: { isStored: true, concurrency: 4 }, failures: ALL },
  'a store without a roster': { worker: { isStored: true }, failures: ['partition'], rejectsRoster: true },
  'a replicated worker': { worker: { isReplicated: true }, failures: ['crash', 'deploy', 'pause'] },
  'a quorum': {
    worker: { isReplicated: true, strategy: QUORUM },
    failures: ['deploy', 'pause', 'partition'],
  },
  'a store and a quorum': {
    worker: { isStored: true, strategy: QUORUM },
    failures: ['deploy', 'pause', 'partition'],
  },
};

class Run {
  readonly swarm: SimulatedSwarm;
  readonly lost: string[] = [];
  acknowledged = 0;
  /** The last acknowledged change of each group. */
  private readonly ledger = new Map<string, boolean>();
  /** Most groups change rarely, so that a later change doesn't hide a lost one. */
  private readonly groups = [...'abcdefghijkl'];
  /** The nodes that are starting or shutting down. */
  private readonly unready = new Set<SimulatedNode>();
  private readonly isolated: SimulatedNode[] = [];
  private startMs = 0;

  constructor(
    private readonly setup: Setup,
    seed: number,
  ) {
    this.swarm = new SimulatedSwarm({
      seed,
      canSuspend: true,
      hasDatabase: setup.worker.isStored === true,
      rejectsRoster: setup.rejectsRoster === true,
      definitions: ({ runtime }) => {
        const sleep = (ms: number) => new Promise<void>((resolve) => runtime.after(ms, resolve));
        const member = workerType('Member', {
          fields: [{ key: 'count', name: 'count' }],
          create: () => ({ count: 0 }),
          supervision: { ...DEFAULT_SUPERVISION, restart: 'permanent' },
          start: async (_instance, worker) => {
            if (seed % 3 === 0) await worker.join('started');
            if (this.startMs > 0) await sleep(this.startMs);
          },
          handler: (pattern) => ({
            accepts: 'message',
            async invoke(instance, data, { worker }) {
              if (pattern === 'add') (instance as { count: number }).count++;
              else if (pattern === 'wait') await sleep(data as number);
              else if (pattern === 'fail') worker.fail(new Error('it failed'));
              else await worker[pattern as 'join' | 'leave'](data as string);
            },
          }),
          ...setup.worker,
        });
        return new Map([['Member', member]]);
      },
    });
  }

  async play(): Promise<void> {
    const { swarm } = this;
    await swarm.form(3);
    await swarm.settle(this.anyNode().kernel.register(NAME, 'Member', undefined, {}));
    await swarm.settle(this.send('add'));
    await swarm.advance(6_000);
    for (let step = 0; step < 30; step++) {
      if (this.chance(0.25)) await (this.isolated.length > 0 ? this.heal() : this.breakHost());
      await this.keepBusy();
      await this.changeGroup();
      if (this.setup.worker.isStored && !this.setup.worker.fields)
        this.check('the store', storedGroups(swarm));
    }
    this.heal();
    this.startMs = 0;
    await swarm.advance(40_000);
    expect(await swarm.settle(this.send('add'))).toBeUndefined();
    await swarm.advance(200);
    for (const node of this.readyNodes()) this.check(node.key, swarm.visibleRow(node, NAME)!.groups);
  }

  private async breakHost(): Promise<void> {
    const { swarm, unready } = this;
    if (this.readyNodes().length < 3) return;
    const host = this.readyNodes().find((node) => partsOf(node).rows.get(NAME)) ?? this.anyNode();
    if (this.chance(0.3)) {
      void this.send('fail');
      await swarm.advance(swarm.random() * 100);
    }
    const failure = this.pick(this.setup.failures);
    if (failure === 'pause') swarm.pause(host);
    else if (failure === 'suspension') swarm.suspend(host);
    else if (failure === 'partition')
      for (const { key } of swarm.alive.filter((node) => node !== host)) swarm.network.cut(key, host.key);
    else {
      unready.add(host);
      if (failure === 'crash') swarm.crash(host, this.chance(0.5));
      else void swarm.stop(host);
      const { node, started } = swarm.boot();
      unready.add(node);
      void started.then(() => unready.delete(node));
      return swarm.advance(swarm.random() * 50);
    }
    this.isolated.push(host);
    await swarm.advance(swarm.random() * 9_000);
  }

  private heal(): void {
    this.swarm.network.heal();
    for (const node of this.isolated.splice(0)) this.swarm.resume(node);
  }

  private async keepBusy(): Promise<void> {
    const { swarm } = this;
    this.startMs = this.chance(0.2) ? swarm.random() * 2_000 : 0;
    if (this.chance(0.2)) void this.send('wait', swarm.random() * 6_000);
    if (this.chance(0.3)) void this.send('add');
    if (this.chance(0.07)) void this.send('fail');
    if (this.chance(0.07)) void outcomeOf(this.anyNode().kernel.restart(NAME));
    await swarm.advance(this.pick([0, 0, 5, 50, 500, 3_000]) * swarm.random());
  }

  private async changeGroup(): Promise<void> {
    const { swarm, groups, ledger } = this;
    const group = this.pick(this.chance(0.5) ? groups.slice(0, 2) : groups);
    const change = this.pick(['join', 'leave'] as const);
    const isOwn = this.chance(0.5);
    // If both sides of a partition change a group that no store has, the newer activation wins, and not the later change.
    const mayDiverge = !this.setup.worker.isStored && !this.setup.worker.strategy;
    const node = this.pick(this.readyNodes().filter((one) => !mayDiverge || !this.isolated.includes(one)));
    swarm.log(`${node.key} sends ${change} "${group}"${isOwn ? ' to a handler' : ''}`);
    const apply = (how: typeof change) => outcomeOf(node.kernel[`${how}Group`](group, NAME));
    const unawaited = !isOwn && this.chance(0.3) ? apply(change === 'join' ? 'leave' : 'join') : undefined;
    const outcomes = [unawaited, isOwn ? this.send(change, group, node) : apply(change)];
    const error = (await swarm.settle(Promise.all(outcomes))).find((outcome) => outcome !== undefined);
    swarm.log(`${change} "${group}": ${String(error ?? 'acknowledged')}`);
    if (error === undefined) {
      this.acknowledged++;
      ledger.set(group, change === 'join');
    } else {
      // A failed change may take effect at any time, so its group is retired.
      ledger.delete(group);
      groups[groups.indexOf(group)] = `${group}+`;
    }
  }

  private check(where: string, groups: readonly string[]): void {
    for (const [group, isMember] of this.ledger)
      if (groups.includes(group) !== isMember)
        this.lost.push(`${where} lacks the last change of "${group}" at ${Math.round(this.swarm.now)}`);
  }

  private send(pattern: string, data?: unknown, { kernel } = this.anyNode()): Promise<unknown> {
    return outcomeOf(kernel.call(NAME, { pattern, data, timeoutMs: 8_000, chain: [] }));
  }

  private readyNodes(): SimulatedNode[] {
    return this.swarm.awake.filter((node) => !this.unready.has(node));
  }

  private anyNode(): SimulatedNode {
    return this.pick(this.readyNodes());
  }

  private pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.swarm.random() * items.length)]!;
  }

  private chance(probability: number): boolean {
    return this.swarm.random() < probability;
  }
}

describe.each(Object.keys(SETUPS))('with %s', (name) => {
  it.each(SEEDS)('keeps every acknowledged change (seed %i)', async (seed) => {
    const run = new Run(SETUPS[name]!, seed);
    await run.play();
    expect(run.lost, run.lost.length > 0 ? run.swarm.story.join('\n') : '').toEqual([]);
    expect(run.acknowledged).toBeGreaterThan(5);
  });
});
