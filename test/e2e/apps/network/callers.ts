// Calls the counters regardless of failures, and records the outcomes.
import { setTimeout as rest } from 'node:timers/promises';
import type { SwarmRegistry } from 'nestjs-swarm';
import { inParallel } from '../support/in-parallel.js';
import type { Reading } from './counters.js';
import { record } from './history.js';

/** The default call timeout. */
const PATIENCE_MS = 2_000;
const CALLS_AT_ONCE = 64;
/** The errors that are acceptable during crashes and partitions. `WorkerNotFoundError` never is. */
const EXPECTED = new Set([
  'ERR_SWARM_CALL_INTERRUPTED',
  'ERR_SWARM_CALL_TIMEOUT',
  'ERR_SWARM_NODE_UNAVAILABLE',
  'ERR_SWARM_NO_NODE_AVAILABLE',
]);
/** The maximum number of error messages to report. */
const MAX_ERRORS = 20;

/** An increment of a stored counter. Times are machine-wide monotonic milliseconds. */
export interface Addition {
  readonly client: string;
  readonly input: 'add';
  readonly invokedAt: number;
  /** Absent if the call failed, in which case it may have taken effect at any later time, or never. */
  readonly returnedAt?: number;
  readonly output?: number;
}

export interface CallersReport {
  /** The number of calls by outcome: `ok` or an error code. */
  readonly outcomes: Readonly<Record<string, number>>;
  /** The number of acknowledged increments, by worker name. */
  readonly acknowledged: Readonly<Record<string, number>>;
  /** The history of increments to stored counters, by worker name. */
  readonly additions: Readonly<Record<string, readonly Addition[]>>;
  /** The most that any call overran its timeout, in milliseconds. Zero or less if none did. */
  readonly overdueMs: number;
  /** The first unexpected errors. */
  readonly errors: readonly string[];
}

export class Callers {
  private readonly outcomes: Record<string, number> = {};
  private readonly acknowledged: Record<string, number> = {};
  private readonly additions: Record<string, Addition[]> = {};
  private readonly errors: string[] = [];
  private readonly underWay = new Set<Promise<unknown>>();
  private overdueMs = -PATIENCE_MS;
  private goesOn = false;

  constructor(
    private readonly registry: SwarmRegistry,
    private readonly node: string,
  ) {}

  /** Calls a worker and records the outcome. */
  async call(name: string, pattern: string, data?: unknown, timeoutMs = PATIENCE_MS): Promise<Reading> {
    const began = performance.now();
    let addition: Addition = { client: this.node, input: 'add', invokedAt: now() };
    try {
      const reading = await this.registry.call<Reading>(name, pattern, data, { timeoutMs });
      const at = process.hrtime.bigint();
      if (name.startsWith('once-')) {
        const endedAt = BigInt(reading.endedAt);
        record({ kind: 'answer', name, fence: reading.fence, at, endedAt, node: this.node });
      }
      if (pattern === 'add') {
        addition = { ...addition, returnedAt: now(), output: reading.total };
        this.acknowledged[name] = (this.acknowledged[name] ?? 0) + 1;
      }
      this.count('ok');
      return reading;
    } catch (error) {
      const { code, message } = error as { code?: string; message: string };
      this.count(code ?? 'unknown');
      if (!EXPECTED.has(code ?? '') && this.errors.length < MAX_ERRORS)
        this.errors.push(`${new Date().toISOString()} ${this.node} "${name}": ${code} ${message}`);
      throw error;
    } finally {
      if (pattern === 'add' && name.startsWith('stored-')) (this.additions[name] ??= []).push(addition);
      this.overdueMs = Math.max(this.overdueMs, performance.now() - began - timeoutMs);
    }
  }

  /** Increments the counters round-robin until `stop`, without waiting for replies. */
  start(names: readonly string[], everyMs: number): void {
    this.goesOn = true;
    void this.run(names, everyMs);
  }

  /** Stops the load, and resolves with the report once all pending calls have settled. */
  async stop(): Promise<CallersReport> {
    this.goesOn = false;
    await Promise.all(this.underWay);
    const { outcomes, acknowledged, additions, overdueMs, errors } = this;
    return { outcomes, acknowledged, additions, overdueMs, errors };
  }

  /**
   * Retries calls until every worker has replied.
   *
   * @throws Error naming the worker and its last error if it doesn't reply within `withinMs`
   */
  async reach(names: readonly string[], withinMs: number): Promise<void> {
    const until = performance.now() + withinMs;
    await inParallel(names.length, CALLS_AT_ONCE, async (index) => {
      const name = names[index]!;
      for (;;) {
        try {
          await this.call(name, 'add');
          return;
        } catch (error) {
          const { message } = error as Error;
          if (performance.now() > until)
            throw new Error(`"${name}" did not reply within ${withinMs} ms: ${message}`, { cause: error });
          await rest(5);
        }
      }
    });
  }

  private async run(names: readonly string[], everyMs: number): Promise<void> {
    for (let turn = 0; this.goesOn; turn++) {
      const call = this.call(names[turn % names.length]!, 'add').then(
        () => undefined,
        () => undefined, // Already counted by call().
      );
      this.underWay.add(call);
      void call.then(() => this.underWay.delete(call));
      await rest(everyMs);
    }
  }

  private count(outcome: string): void {
    this.outcomes[outcome] = (this.outcomes[outcome] ?? 0) + 1;
  }
}

/** Returns the machine-wide monotonic time, in milliseconds. */
function now(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
