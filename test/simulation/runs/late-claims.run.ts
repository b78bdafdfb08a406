// A start waits for its claim in the store, and is abandoned before the reply arrives. The reply must not start
// the worker after all, because no row would lead to that activation and nothing would stop it (guarantee P3).
import { RowStatus } from '../../../lib/kernel/registry/row.js';
import { changedCounter } from '../harness/changed-counter.js';
import { durableWorkers } from '../harness/durable-worker.js';
import { advanceUntil } from '../harness/recovery.js';
import { namesWhere, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

/** Shorter than a statement's timeout, so that a start can time out while its claim is still pending. */
const REGISTER_TIMEOUT_MS = 3_000;
/** Long enough for a delayed statement to start a worker, but not for a restart to replace it. */
const REPLY_MS = 20;

/** Why the start is abandoned. */
export const ABANDONMENTS = ['conflict', 'restartTimeout', 'registerTimeout', 'shutdown'] as const;
export type Abandonment = (typeof ABANDONMENTS)[number];

/** @param hasFields false for a class without state fields, whose workers have no row in the store */
export function lateClaim(seed: number, abandonment: Abandonment, hasFields: boolean): Promise<Outcome> {
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: true,
    kernel: { registerTimeoutMs: REGISTER_TIMEOUT_MS, drain: { timeoutMs: 500 } },
    definitions: (app) =>
      hasFields ? durableWorkers(app, () => swarm) : changedCounter(app, () => ({ isStored: true })),
  });
  return outcomeOf(swarm, new LateClaim(swarm, abandonment));
}

class LateClaim {
  readonly violations: string[] = [];
  /** A name that the first node owns. */
  private readonly name = namesWhere(1, (home) => home(7000, 7001) === 7000)[0]!;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly abandonment: Abandonment,
  ) {}

  async run(): Promise<void> {
    const { swarm, name } = this;
    await swarm.form(2);
    const [owner, other] = swarm.nodes as [SimulatedNode, SimulatedNode];
    const slow = this.abandonment === 'registerTimeout' ? owner : other;
    if (slow !== owner) await swarm.settle(owner.kernel.register(name, 'Counter', undefined, {}));
    await swarm.advance(REPLY_MS);
    const deliver = swarm.database.stall(slow.key);
    await this[this.abandonment](owner, other);
    deliver();
    await swarm.advance(REPLY_MS);
    const runsThere = slow.alive && slow.kernel.lookup(name)?.node === slow.kernel.self.id;
    if (!runsThere && swarm.activations.nodesOf(name).includes(slow.key))
      this.violations.push(`P3: "${name}" lives on ${slow.key}, which has no running row for it`);
    if (slow === owner && (await swarm.settle(owner.kernel.unregister(name))))
      this.violations.push(`P4: "${name}" was stored after its registration had been withdrawn`);
  }

  async conflict(owner: SimulatedNode, other: SimulatedNode): Promise<void> {
    this.swarm.network.cut(owner.key, other.key);
    await this.untilStatus(other, 'starting');
    this.swarm.network.healBetween(owner.key, other.key);
    await advanceUntil(this.swarm, 'the start has yielded', () => this.swarm.ownRows(this.name).length === 1);
  }

  async restartTimeout(owner: SimulatedNode, other: SimulatedNode): Promise<void> {
    this.swarm.crash(owner);
    await this.untilStatus(other, 'starting');
    await this.untilStatus(other, 'suspended');
  }

  async registerTimeout({ kernel }: SimulatedNode): Promise<void> {
    const [outcome] = await this.swarm.settle(
      Promise.allSettled([kernel.register(this.name, 'Counter', undefined, {})]),
    );
    if (outcome.status === 'fulfilled') throw new Error('the name was registered without the store');
  }

  async shutdown(owner: SimulatedNode, other: SimulatedNode): Promise<void> {
    this.swarm.crash(owner);
    await this.untilStatus(other, 'starting');
    await this.swarm.settle(this.swarm.stop(other));
  }

  private untilStatus({ key }: SimulatedNode, status: 'starting' | 'suspended'): Promise<void> {
    const { swarm, name } = this;
    return advanceUntil(swarm, `"${name}" is ${status} on ${key}`, () =>
      swarm.ownRows(name).some((row) => row.node === key && row.status === RowStatus[status]),
    );
  }
}
