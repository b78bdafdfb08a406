// The workers with state fields in rough runs, and their oracle (guarantee P10). These runs exceed every fault budget,
// so an acknowledged change may be lost, but `state-lost` must say so. No caller ends these workers.
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import type { Operations } from '../harness/operations.js';
import { LEDGER } from '../harness/quorum-ledgers.js';
import { Registrations } from '../harness/registrations.js';
import type { SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { isQuorumLost } from '../harness/swarm-at-rest.js';

const NAMES_PER_TYPE = 2;
const TIMEOUT_MS = 5_000;
/** Covers a node's start, and the longest backoff of a worker that has waited for it. */
const RESTARTED_WITHIN_MS = 60_000;

/** The ledger types, each under the type that has the same strategy. */
const TYPES = { Counter: 'RingLedger', Once: 'QuorumLedger' } as const;

export function ledgerWorkers(size: number): WorkerDefinition[] {
  const ledger = { ...LEDGER, isReplicated: true };
  return [
    workerType(TYPES.Counter, ledger),
    workerType(TYPES.Once, { ...ledger, strategy: staticQuorumRing({ size }) }),
  ];
}

export class RoughLedgers {
  private readonly registrations: Registrations;
  private readonly acknowledged: Array<{ name: string; entry: number; calledAt: number }> = [];
  private lastEntry = 0;
  private nodeLostAt = -Infinity;

  constructor(
    private readonly swarm: SimulatedSwarm,
    private readonly operations: Operations,
  ) {
    this.registrations = new Registrations(swarm);
    swarm.losses.tolerate('reportedLosses');
  }

  register(node: SimulatedNode): void {
    for (const like of ['Counter', 'Once'] as const)
      for (let index = 0; index < NAMES_PER_TYPE; index++) {
        const name = `${TYPES[like]}-${index}`;
        this.operations.follow(
          { what: `register ${name} from ${node.key}`, node, timeoutMs: TIMEOUT_MS, isLogged: true },
          node.kernel.register(name, TYPES[like], undefined, { timeoutMs: TIMEOUT_MS }),
          this.registrations.registerBegan(name, like),
        );
      }
  }

  write(node: SimulatedNode): void {
    const name = this.registrations.any()!;
    const write = { name, entry: ++this.lastEntry, calledAt: this.swarm.now };
    const operation = {
      what: `write to ${name} from ${node.key}`,
      node,
      timeoutMs: TIMEOUT_MS,
      isLogged: false,
    };
    this.operations.follow(operation, call(node, name, write.entry), (_, entries) => {
      if (entries) this.acknowledged.push(write);
    });
  }

  nodeLost(): void {
    this.nodeLostAt = this.swarm.now;
    this.registrations.nodeLost();
  }

  /** Reads every ledger once the cluster is at rest, and returns the violations. */
  async check(): Promise<string[]> {
    const { swarm, registrations } = this;
    const found: string[] = [];
    for (const name of registrations.names) {
      const hasQuorum = registrations.typeOf(name) === 'Once';
      if (registrations.expectedStateOf(name) !== 'present' || (hasQuorum && isQuorumLost(swarm.alive)))
        continue;
      try {
        const entries = await this.read(name);
        if (new Set(entries).size < entries.length) found.push(`P9: "${name}" has an entry twice`);
        // Under `ring()`, an isolated node acknowledges changes alone. If it's lost, no node can report them.
        this.reportMissing(name, entries, hasQuorum ? -Infinity : this.nodeLostAt);
      } catch (error) {
        found.push(`P3: "${name}" does not answer: ${String(error)}`);
      }
    }
    return [...found, ...swarm.losses.violations];
  }

  /** If the worker is waiting for a lost node that may have its state, restarts that node, as an operator would. */
  private async read(name: string): Promise<number[]> {
    const { swarm } = this;
    const until = swarm.now + RESTARTED_WITHIN_MS;
    for (;;) {
      try {
        return await swarm.settle(call(swarm.alive[0]!, name, null));
      } catch (error) {
        const awaited = /waiting for (.*), which may have its newest state/.exec(String(error))?.[1];
        if (awaited === undefined || swarm.now >= until) throw error;
        for (const [, key, port] of awaited.matchAll(/@(\S+:(\d+))/g))
          if (!swarm.alive.some((node) => node.key === key))
            await swarm.settle(swarm.boot(Number(port)).started);
      }
    }
  }

  private reportMissing(name: string, entries: readonly number[], since: number): void {
    const last = this.acknowledged
      .filter((write) => write.name === name && write.calledAt > since && !entries.includes(write.entry))
      .sort((a, b) => b.calledAt - a.calledAt)[0];
    if (last)
      this.swarm.losses.missing(
        name,
        last.calledAt,
        `"${name}" lacks the write of ${last.calledAt.toFixed(0)}`,
      );
  }
}

function call({ kernel }: SimulatedNode, name: string, entry: number | null): Promise<number[]> {
  return kernel.call(name, { pattern: 'write', data: entry, timeoutMs: TIMEOUT_MS, chain: [] }) as Promise<
    number[]
  >;
}
