// Limits how many due workers wake at once, and shares that limit among their types. A free slot goes to the type that has the fewest,
// so a class that starts slowly can't collect them all.

/** The number of concurrent wake-ups per node that can host a type. */
const WAKING_PER_HOST = 64;
/** A type may always have this many, so that it needn't wait until one of another type's slow starts ends. */
const RESERVED_PER_TYPE = 8;
/** The store is the queue for the rest. */
const MAX_QUEUED_PER_TYPE = 20_000;

interface Lane {
  readonly type: string;
  /** Oldest first. */
  readonly queued: Set<string>;
  readonly waking: Set<string>;
}

export class WakeQueue {
  private readonly lanes = new Map<string, Lane>();
  private waking = 0;

  constructor(
    /** Returns the number of nodes that can host a type. */
    private readonly hostsOf: (type: string) => number,
    /** Wakes a worker. It must not reject. */
    private readonly wake: (name: string, type: string) => Promise<void>,
  ) {}

  /** The number of workers that wait for their turn. */
  get queued(): number {
    return [...this.lanes.values()].reduce((sum, { queued }) => sum + queued.size, 0);
  }

  /** The number of workers that are waking or queued. */
  get size(): number {
    return this.queued + this.waking;
  }

  /** Returns false if the worker is already waking or queued, or if its type's queue is full. */
  add(name: string, type: string): boolean {
    let lane = this.lanes.get(type);
    if (!lane) this.lanes.set(type, (lane = { type, queued: new Set(), waking: new Set() }));
    if (lane.queued.has(name) || lane.waking.has(name) || lane.queued.size >= MAX_QUEUED_PER_TYPE)
      return false;
    lane.queued.add(name);
    this.wakeSome();
    return true;
  }

  /** Forgets the workers that haven't started waking. */
  clear(): void {
    for (const { queued } of this.lanes.values()) queued.clear();
  }

  private wakeSome(): void {
    for (let lane = this.nextLane(); lane; lane = this.nextLane()) void this.wakeFirst(lane);
  }

  private nextLane(): Lane | undefined {
    let next: Lane | undefined;
    for (const lane of this.lanes.values()) {
      const { type, queued, waking } = lane;
      if (queued.size === 0 || (next && next.waking.size <= waking.size)) continue;
      if (waking.size < RESERVED_PER_TYPE || this.waking < WAKING_PER_HOST * this.hostsOf(type)) next = lane;
    }
    return next;
  }

  private async wakeFirst({ type, queued, waking }: Lane): Promise<void> {
    const name = queued.values().next().value!;
    queued.delete(name);
    waking.add(name);
    this.waking++;
    await this.wake(name, type);
    this.waking--;
    waking.delete(name);
    if (waking.size + queued.size === 0) this.lanes.delete(type);
    this.wakeSome();
  }
}
