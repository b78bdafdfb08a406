// The oracle of background work. Each meter is set up by `onWorkerCreate`, and then only its timers change it. The even ones
// use `worker.setInterval()`, with runs that may fail halfway. The odd ones use a plain timer, until their signal is aborted.
import type { Type } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import type { WorkerContext } from '../../../lib/index.js';
import type { Plan } from './plan.js';
import type { Node } from './world.js';

const GROUP = 'unconfigured';
const NAMES = Array.from({ length: 6 }, (_, index) => `meter-${index}`);
const TICK_MS = 400;

interface Reading {
  /** Each run of `onWorkerCreate` adds a different one. */
  readonly births: number[];
  readonly started: number;
  readonly ticks: number;
}

export class Meters {
  private serial = 0;
  private isCounting = true;
  /** The ticks that have happened, and the highest count that a resolved `save()` has covered. */
  private readonly counts = new Map(NAMES.map((name) => [name, { ticks: 0, saved: 0, tickedAt: 0 }]));
  private readonly first = new Map<string, Reading>();

  constructor(
    private readonly plan: Pick<Plan, 'start'>,
    private readonly now: () => number,
    private readonly mayStart: () => boolean,
  ) {}

  classOf(node: Node): Type {
    const { SwarmWorker, SwarmState } = node.library;
    const { plan, counts, now, mayStart } = this;
    const nextSerial = (): number => ++this.serial;
    const isCounting = (name: string): boolean => {
      counts.get(name)!.tickedAt = now();
      return this.isCounting;
    };

    @SwarmWorker({ type: 'Meter' })
    class Meter {
      @SwarmState() births: number[] = [];
      @SwarmState() started = 0;
      @SwarmState() ticks = 0;
      private worker!: WorkerContext;

      async onWorkerCreate(worker: WorkerContext): Promise<void> {
        this.births.push(nextSerial());
        await worker.join(GROUP);
      }

      async onWorkerStart(worker: WorkerContext): Promise<void> {
        this.worker = worker;
        if (!mayStart()) throw new Error('a dependency is down');
        if (Number(plan.start) > 0) await node.sleep(Number(plan.start));
        if (NAMES.indexOf(worker.name) % 2 === 0) worker.setInterval(() => this.tick(), TICK_MS);
        else this.countLater();
      }

      @MessagePattern('configure')
      async configure(): Promise<Reading> {
        await this.worker.leave(GROUP);
        return this.read();
      }

      @MessagePattern('read')
      read(): Reading {
        return { births: this.births, started: this.started, ticks: this.ticks };
      }

      private async tick(): Promise<void> {
        if (!isCounting(this.worker.name)) return;
        this.started++;
        await node.sleep(20);
        if (nextSerial() % 50 === 0) throw new Error('the device sent nonsense');
        this.ticks++;
        counts.get(this.worker.name)!.ticks++;
      }

      private countLater(): void {
        const { name, signal } = this.worker;
        const count = counts.get(name)!;
        node.setTimeout(() => {
          if (signal.aborted) return;
          this.countLater();
          if (!isCounting(name)) return;
          count.ticks++;
          const ticks = (this.ticks = ++this.started);
          if (ticks % 3 > 0) return;
          // An outage can make a save time out.
          this.worker.save().then(
            () => (count.saved = Math.max(count.saved, ticks)),
            () => undefined,
          );
        }, TICK_MS);
      }
    }

    return Meter;
  }

  async create(node: Node): Promise<void> {
    for (const name of NAMES) this.first.set(name, await call(node, name, 'configure'));
  }

  /**
   * Call it once the faults have ended.
   *
   * @param isGraceful true if no node has failed, so that not even an unsaved tick may be lost
   */
  async violations(node: Node, isGraceful: boolean): Promise<string[]> {
    // A full cluster restart leaves them asleep.
    await Promise.all(NAMES.map((name) => call(node, name, 'read')));
    this.isCounting = false;
    const stoppedAt = this.now();
    await node.sleep(10_000);
    const violations: string[] = [];
    for (const [name, { ticks, saved, tickedAt }] of this.counts) {
      const last = await call(node, name, 'read');
      const check = (holds: boolean, kind: string): unknown =>
        holds ||
        violations.push(
          `${kind}: "${name}" has ${JSON.stringify(last)} after ${ticks} ticks, ${saved} saved`,
        );
      check(
        last.births.join() === this.first.get(name)!.births.join() && last.births.length === 1,
        'recreated',
      );
      check(last.started === last.ticks, 'torn');
      check(last.ticks >= (isGraceful ? ticks : saved), 'lost');
      check(last.ticks <= ticks, 'doubled');
      check(tickedAt > stoppedAt, 'stuck');
    }
    const members = node.app!.get(node.library.SwarmGroups).members(GROUP);
    return violations.concat(members.map(({ name }) => `rejoined: "${name}"`));
  }
}

function call({ app, library }: Node, name: string, pattern: string): Promise<Reading> {
  const ref = app!.get(library.SwarmRegistry).ref(name, 'Meter');
  return ref.call(pattern, undefined, { timeoutMs: 60_000 }) as Promise<Reading>;
}
