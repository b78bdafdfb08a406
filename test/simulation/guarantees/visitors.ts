// Checks that the offices of mail.ts serve their callers from the start of a run to its end. A fault can delay or fail a
// call, but it never explains why an office keeps opening letters while a call from its own node is waiting.
import type { Node, World } from './world.js';

/** One activation of an office. */
export interface Desk {
  readonly node: Node;
  /** The number of letters that it has opened, except while its node's calls had to wait for the office's former host. */
  opened: number;
}

/** What the guarantee under test says about calls. */
export interface Service {
  /** True if no call fails, unless its own node does. */
  readonly noFailures: boolean;
  readonly timeoutMs: number | undefined;
}

const VISIT_MS = 700;
/** Far less than a batch. */
const MAX_LETTERS_AHEAD = 5;

export class Visitors {
  /** The latest activation of each office. */
  readonly desks = new Map<string, Desk>();
  /** The nodes that a letter has crashed. */
  readonly crashed: Node[] = [];
  private service: Service | undefined;
  /** The checks to run when a call's wait ends, by its ID. */
  private readonly waiting = new Map<number, () => void>();
  private serial = 0;

  constructor(
    private readonly worldOf: () => World,
    private readonly offices: readonly string[],
    private readonly found: string[],
  ) {}

  /** Starts the calls, or changes what the next ones expect. They end with the world. */
  expect(service: Service): void {
    const isStarted = this.service !== undefined;
    this.service = service;
    if (!isStarted) for (const office of this.offices) void this.keepVisiting(office);
  }

  waitEnded(id: number): void {
    this.waiting.get(id)?.();
    this.waiting.delete(id);
  }

  private async keepVisiting(office: string): Promise<void> {
    const world = this.worldOf();
    for (let round = 0; this.found.length === 0; round++) {
      const { alive } = world;
      const node = round % 2 ? this.desks.get(office)?.node : alive[(round / 2) % alive.length];
      if (node && !node.isStopping && node.isReady) void this.visit(office, node, this.service!);
      await world.sleep(VISIT_MS);
    }
  }

  private async visit(office: string, node: Node, { noFailures, timeoutMs }: Service): Promise<void> {
    // A busy node reads a request only between two blocks.
    if (node.blocks > 0) await node.sleep(0);
    const id = ++this.serial;
    const { pauses } = node;
    const call = `the call from n${node.port} at ${this.worldOf().now.toFixed(0)} to "${office}"`;
    const swarm = node.app!.get(node.library.SwarmRegistry);
    const isHost = ({ port }: Node): boolean => swarm.whereis(office)?.node?.startsWith(`n${port}@`) === true;
    // The call also meets a crash that its node hasn't noticed yet.
    const pastCrashes = this.crashed.filter((one) => !isHost(one)).length;
    const desk = this.desks.get(office);
    if (desk?.node === node && isHost(node)) {
      const { opened } = desk;
      this.waiting.set(id, () => {
        if (desk.opened - opened > MAX_LETTERS_AHEAD)
          this.found.push(`starved: ${call} waited for ${desk.opened - opened} letters`);
      });
    }
    try {
      await swarm.ref(office, 'Office').call('visit', id, { timeoutMs });
    } catch (error) {
      const hasOwnFault = node.isStopping || node.isGone || node.pauses > pauses;
      // A call is retried after only one crash, because it could be the cause itself.
      if (noFailures && !hasOwnFault && this.crashed.length - pastCrashes < 2)
        this.found.push(`unserved: ${call}: ${String(error)}`);
    }
    this.waitEnded(id);
  }
}
