// Some workers crash every process that hosts them: at startup, a little later, or when they receive a
// message. Crashed processes are restarted, and other nodes join, leave, and crash in the meantime. No worker
// may crash more than two processes, or two in quick succession.
import { AlreadyRegisteredError, NoNodeAvailableError } from '../../../lib/common/errors/index.js';
import { changedCounter } from '../harness/changed-counter.js';
import {
  isUp,
  SimulatedSwarm,
  type SimulatedNode,
  type SimulationOptions,
} from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

const NODES = 5;
const GOOD = Array.from({ length: 20 }, (_, index) => `good-${index}`);
/**
 * How long after starting each bad worker crashes its process. `message` means when its total is requested.
 */
const POISON = { 'bad-start': 0, 'bad-later': 400, 'bad-message': 'message' } as const;
type BadName = keyof typeof POISON;
const BAD = Object.keys(POISON) as BadName[];
/**
 * Minimum time between two crashes caused by the same worker. The first crash can come right after its
 * registration.
 */
const APART_MS = 10_000;
/** Tolerance for clocks and timers being read at slightly different times. */
const SLACK_MS = 10;
/** Time until the last bad worker has crashed its second process. */
const UNREST_MS = 60_000;
/** Minimum time between node losses that no worker caused. The cluster must survive those too. */
const LOSS_PAUSE_MS = 6_000;
const REST_MS = 15_000;
const BLOCKED_MS = 3_600_000;

export function poison(seed: number): Promise<Outcome> {
  const history = new Poison(seed);
  return outcomeOf(history.swarm, history);
}

export class Poison {
  readonly violations: string[] = [];
  readonly swarm: SimulatedSwarm;
  /** The times at which each worker crashed a process. */
  readonly ends = new Map<string, number[]>();
  private lastLossAt = -Infinity;

  constructor(seed: number, options: Partial<SimulationOptions> = {}) {
    this.swarm = new SimulatedSwarm({
      ...options,
      seed,
      definitions: (app) =>
        changedCounter(app, (counter) => ({
          start: async (instance, context, args) => {
            await counter.start?.(instance, context, args);
            const after = POISON[context.name as BadName];
            // A stopped activation doesn't crash the process, because that crash couldn't be attributed to a
            // worker.
            const end = (): void => {
              if (!context.signal.aborted) this.ended(context.name, app.key);
            };
            if (typeof after === 'number') app.runtime.after(after, end);
          },
          handler: (pattern) => {
            const entry = counter.handler(pattern);
            if (pattern !== 'total' || !entry) return entry;
            return {
              ...entry,
              invoke: (instance, payload, context) => {
                const { name } = instance as { readonly name: string };
                if (POISON[name as BadName] === 'message') this.ended(name, app.key);
                return entry.invoke(instance, payload, context);
              },
            };
          },
        })),
    });
  }

  async run(): Promise<void> {
    const { swarm, violations } = this;
    await swarm.form(NODES);
    await swarm.settle(Promise.all(GOOD.map((name) => this.register(name))));
    for (const name of BAD) {
      void this.register(name).catch(() => undefined);
      await swarm.advance(swarm.random() * 3_000);
    }
    for (const until = swarm.now + UNREST_MS; swarm.now < until;) {
      this.disturb();
      this.ask('bad-message');
      await swarm.advance(500 + swarm.random() * 2_500);
    }
    await swarm.advance(REST_MS);
    this.checkEnds(2);
    await this.checkBlocked();
    await this.checkGood();
    violations.push(...swarm.activations.violations);
  }

  /**
   * Waits an hour, so that each blocked worker gets one more start and crashes one more process. Call this
   * after `run`.
   */
  async runForAnHour(): Promise<void> {
    const { swarm } = this;
    await swarm.advance(BLOCKED_MS);
    this.ask('bad-message');
    await swarm.advance(REST_MS);
    this.checkEnds(3);
    await this.checkBlocked();
    await this.free();
  }

  /** Crashes a node on behalf of a worker, then restarts the node. */
  private ended(name: string, key: string): void {
    const { swarm } = this;
    const node = swarm.alive.find((other) => other.key === key);
    if (!node) return;
    // Defer the crash, so that it doesn't happen in the middle of the simulation's own code.
    swarm.scheduler.schedule(swarm.now, () => {
      if (!node.alive) return;
      this.ends.set(name, [...(this.ends.get(name) ?? []), swarm.now]);
      swarm.crashByWorker(name, node);
      this.startAgain(node);
    });
  }

  /** Starts a replacement process, with either the old name and address or new ones. */
  private startAgain({ key }: SimulatedNode): void {
    const { swarm } = this;
    const port = swarm.random() < 0.7 ? Number(key.slice(key.lastIndexOf(':') + 1)) : undefined;
    swarm.scheduler.schedule(swarm.now + 1_000, () => {
      swarm.boot(port).started.catch(() => undefined);
    });
  }

  /** Randomly makes a node join, leave, or crash. */
  private disturb(): void {
    const { swarm } = this;
    const up = swarm.alive.filter(({ kernel }) => isUp(kernel));
    const dice = swarm.random();
    if (dice < 0.2 && swarm.alive.length < NODES + 2) swarm.boot().started.catch(() => undefined);
    const node = up[Math.floor(swarm.random() * up.length)];
    if (!node || up.length < NODES || dice < 0.6) return;
    if (swarm.now - this.lastLossAt < LOSS_PAUSE_MS) return;
    this.lastLossAt = swarm.now;
    if (dice < 0.8) void swarm.stop(node);
    else {
      swarm.crash(node);
      this.startAgain(node);
    }
  }

  private ask(name: string): void {
    const node = this.swarm.alive.find(({ kernel }) => isUp(kernel));
    node?.kernel.call(name, TOTAL).catch(() => undefined);
  }

  private async register(name: string): Promise<unknown> {
    return this.swarm.alive[0]?.kernel.register(name, 'Counter', {}, {});
  }

  private checkEnds(most: number): void {
    for (const [name, ends] of this.ends) {
      if (ends.length > most) this.violations.push(`"${name}" has ended ${ends.length} processes`);
      ends.forEach((at, index) => {
        const apartMs = at - (ends[index - 1] ?? -Infinity);
        if (apartMs < APART_MS - SLACK_MS)
          this.violations.push(`"${name}" has ended two processes within ${apartMs.toFixed(0)} ms`);
      });
    }
  }

  /**
   * Checks that every node immediately reports why a blocked worker isn't running, and that its name is
   * taken.
   */
  private async checkBlocked(): Promise<void> {
    const { swarm, violations } = this;
    for (const name of BAD) {
      if ((this.ends.get(name)?.length ?? 0) < 2) violations.push(`"${name}" has not ended two processes`);
      for (const { kernel, key } of swarm.alive) {
        const askedAt = swarm.now;
        const why: unknown = await swarm.settle(kernel.call(name, TOTAL).catch((error: unknown) => error));
        if (!(why instanceof NoNodeAvailableError && why.message.includes('nobody catches this')))
          violations.push(`${key} says of "${name}", which is blocked: ${String(why)}`);
        if (swarm.now - askedAt > SLACK_MS)
          violations.push(`${key} says after ${swarm.now - askedAt} ms that "${name}" is blocked`);
        const taken: unknown = await swarm.settle(
          kernel.register(name, 'Counter', {}, {}).catch((error: unknown) => error),
        );
        if (!(taken instanceof AlreadyRegisteredError))
          violations.push(`${key} could register "${name}", which is blocked: ${String(taken)}`);
      }
    }
  }

  private async checkGood(): Promise<void> {
    const { swarm, violations } = this;
    for (const name of GOOD)
      for (const { kernel, key } of swarm.alive)
        if (!kernel.lookup(name))
          violations.push(`P4: "${name}" was registered and is ${kernel.explain(name).status} at ${key}`);
  }

  /** Unregisters a blocked worker and registers it again, as you would after fixing its code. */
  private async free(): Promise<void> {
    const { swarm, violations } = this;
    const { kernel } = swarm.alive[0]!;
    if (!(await swarm.settle(kernel.unregister('bad-message'))))
      violations.push('"bad-message" was not freed');
    await swarm.settle(kernel.register('bad-message', 'Counter', {}, {}));
  }
}

const TOTAL = { pattern: 'total', data: undefined, timeoutMs: undefined, chain: [] };
