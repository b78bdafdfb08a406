// The oracle of guarantee P18, which docs/guides/groups.md describes. The members get messages only through their
// group, so nothing else wakes them. In each round, one node publishes to the group and then calls it. Meanwhile, callers add
// the members to a second group and remove them, and the members move themselves between rooms, in handlers that may fail.
import { Inject, Injectable, type Type } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import type { SwarmCluster, SwarmWorkerOptions, WorkerContext } from '../../../lib/index.js';
import type { Plan } from './plan.js';
import type { Node } from './world.js';
import { deleteWorker } from '../../e2e/apps/any-release.js';

export const GROUP = 'site';
const SHIFT = 'shift';
const ROOMS = ['room-0', 'room-1', 'room-2'];
const MEMBERS = Array.from({ length: 6 }, (_, index) => `member-${index}`);
/** Each round has its own pattern, because that's all that a `message-dropped` event says about a message. */
const PATTERNS = Array.from({ length: 128 }, (_, index) => `note-${index}`);

interface Round {
  readonly node: Node;
  readonly sentAt: number;
  readonly pattern: string;
  /** The names in the sender's `message-dropped` events. */
  readonly dropped: Set<string>;
  /** Each member's error, or `undefined` if it has replied. Unset until the call has ended. */
  errors?: Map<string, unknown>;
}

export class Groups {
  /** The names in `message-dropped` events. */
  readonly dropped: string[] = [];
  /** The messages that each member has handled. Round `n` publishes `2n`, and calls with `2n + 1`. */
  readonly handled = new Map(MEMBERS.map((name) => [name, [] as number[]]));
  /** The messages in each member's state, when it last handled one. */
  readonly kept = new Map<string, readonly number[]>();
  private readonly rounds: Round[] = [];
  /** Whether each member is in the second group. It's missing while a change is unacknowledged, which can be for good. */
  private readonly shifts = new Map(MEMBERS.map((name) => [name, false]));
  /** The members that are changing their room. */
  private readonly entering = new Set<string>();
  /** The members whose change of room a crash may have interrupted. */
  private readonly interrupted = new Set<string>();
  private readonly failedChanges: string[] = [];
  private readonly unknownChanges: string[] = [];

  constructor(
    private readonly plan: Pick<Plan, 'groups' | 'start' | 'build'>,
    private readonly now: () => number,
    private readonly timeoutMs?: number,
  ) {}

  providersFor(node: Node, options: SwarmWorkerOptions = {}): Type[] {
    const { SwarmWorker, SwarmState, SwarmCluster: Cluster } = node.library;
    const { plan, handled, kept, dropped, rounds } = this;

    @SwarmWorker({ type: 'Member', rollbackOnError: true, ...options })
    class Member {
      @SwarmState() notes: number[] = [];
      @SwarmState() room: string | undefined = undefined;
      private worker!: WorkerContext;

      async onWorkerStart(worker: WorkerContext): Promise<void> {
        this.worker = worker;
        if (plan.groups === 'join') await worker.join(GROUP);
        if (Number(plan.start) > 0) await node.sleep(Number(plan.start));
      }

      @MessagePattern(PATTERNS)
      note(id: number): void {
        handled.get(this.worker.name)!.push(id);
        this.notes.push(id);
        kept.set(this.worker.name, this.notes);
      }

      @MessagePattern('enter')
      async enter({ room, fails }: { room: string; fails: boolean }): Promise<void> {
        if (this.room !== undefined) await this.worker.leave(this.room);
        await this.worker.join(room);
        if (fails) throw new Error('refused');
        this.room = room;
      }

      @MessagePattern('where')
      where(): string | undefined {
        return this.room;
      }

      @MessagePattern('stop')
      stop(): void {
        this.notes = [];
        deleteWorker(this.worker);
      }

      @MessagePattern('fail')
      fail(): void {
        this.worker.fail(new Error('on request'));
      }
    }

    @Injectable()
    class DropWatcher {
      constructor(@Inject(Cluster) cluster: SwarmCluster) {
        cluster.events$.subscribe((event) => {
          if (event.type !== 'message-dropped' || node.isGone) return;
          dropped.push(event.name);
          for (const round of rounds)
            if (round.pattern === event.pattern && round.node === node) round.dropped.add(event.name);
        });
      }
    }

    return [Member, DropWatcher];
  }

  async create({ app, library }: Node): Promise<void> {
    const create = async (name: string): Promise<void> => {
      await app!.get(library.SwarmRegistry).register(name, 'Member');
      if (this.plan.groups === 'added') await app!.get(library.SwarmGroups).join(GROUP, name);
    };
    await Promise.all(MEMBERS.map(create));
  }

  /** Sends a round, and resolves to its errors. */
  async send(node: Node): Promise<unknown[]> {
    // A busy node reads a request only between two blocks.
    if (node.blocks > 0) await node.sleep(0);
    const groups = node.app!.get(node.library.SwarmGroups);
    const pattern = PATTERNS[this.rounds.length % PATTERNS.length]!;
    const round: Round = { node, sentAt: this.now(), pattern, dropped: new Set() };
    const id = 2 * (this.rounds.push(round) - 1);
    groups.publish(GROUP, pattern, id);
    round.errors = await groups.multiCallSettled(GROUP, pattern, id + 1, { timeoutMs: this.timeoutMs }).then(
      (outcomes) => new Map(outcomes.map(({ member, error }) => [member.name, error])),
      (error: unknown) => new Map(MEMBERS.map((name) => [name, error])),
    );
    return [...round.errors.values()].filter(Boolean);
  }

  /**
   * Adds each member to the second group, or removes it, and has some of them change their room.
   *
   * @param witnesses returns the nodes that must know a change once it's acknowledged
   */
  changeMemberships(node: Node, random: () => number, witnesses: () => readonly Node[]): void {
    const { SwarmGroups, SwarmRegistry } = node.library;
    const expectKnown = (name: string, group: string, isMember: boolean): void => {
      for (const witness of witnesses())
        if (membersOf(witness, group).includes(name) !== isMember)
          this.unknownChanges.push(`unknown: n${witness.port} lacks a change of "${name}" at ${this.now()}`);
    };
    for (const [name, isOn] of [...this.shifts]) {
      this.shifts.delete(name);
      const groups = node.app!.get(SwarmGroups);
      groups[isOn ? 'leave' : 'join'](SHIFT, name).then(
        () => {
          this.shifts.set(name, !isOn);
          expectKnown(name, SHIFT, !isOn);
        },
        // As for calls, nothing is promised to a caller whose own node shuts down.
        (error: unknown) =>
          node.isStopping || this.failedChanges.push(`failed: a group change of "${name}": ${String(error)}`),
      );
    }
    const name = MEMBERS[Math.floor(MEMBERS.length * random())]!;
    if (this.entering.has(name)) return;
    const change = { room: ROOMS[Math.floor(ROOMS.length * random())]!, fails: random() < 0.3 };
    this.entering.add(name);
    const options = { timeoutMs: this.timeoutMs };
    node
      .app!.get(SwarmRegistry)
      .existing(name, 'Member')
      .call('enter', change, options)
      .then(
        () => {
          this.entering.delete(name);
          expectKnown(name, change.room, true);
        },
        (error: unknown) => {
          if (String(error).includes('refused')) this.entering.delete(name);
          else this.interrupted.add(name);
        },
      );
  }

  /**
   * Call it once the faults have ended.
   *
   * @param isStored true if the members' groups are saved with their state, so that even a crash can't separate them
   */
  async changeViolations(node: Node, noFailures: boolean, isStored: boolean): Promise<string[]> {
    const found = membersOf(node, SHIFT);
    const violations = [...this.shifts].flatMap(([name, isOn]) =>
      found.includes(name) === isOn ? [] : `undone: "${name}" ${isOn ? 'joined' : 'left'} a group`,
    );
    for (const name of MEMBERS) {
      if (!isStored && (this.interrupted.has(name) || this.entering.has(name))) continue;
      const room = await node.app!.get(node.library.SwarmRegistry).existing(name, 'Member').call('where');
      const rooms = ROOMS.filter((one) => membersOf(node, one).includes(name));
      if (rooms.join() !== (room ?? ''))
        violations.push(`torn: "${name}" is in ${rooms.join()}, but its state has ${String(room)}`);
    }
    return [...violations, ...this.unknownChanges, ...(noFailures ? this.failedChanges : [])];
  }

  /** @param isGraceful true if no node or link has failed, so that each node's messages must stay in order */
  violations(isGraceful: boolean): string[] {
    return MEMBERS.flatMap((name) => Array.from(this.violationsOf(name, isGraceful)));
  }

  /** True if the sender has no reason to doubt that the member got the message. */
  private isPromised(name: string, id: number, isGraceful: boolean): boolean {
    const { node, errors, dropped } = this.rounds[id >> 1]!;
    if (id % 2 === 1) return errors !== undefined && !errors.get(name);
    if (dropped.has(name) || dropped.has(GROUP)) return false;
    // Nobody can tell a sender that has crashed.
    return isGraceful || !node.hasCrashed;
  }

  private *violationsOf(name: string, isGraceful: boolean): IterableIterator<string> {
    const handled = this.handled.get(name)!;
    const describe = (id: number): string => {
      const { node, sentAt } = this.rounds[id >> 1]!;
      return `"${name}", group message ${id} from n${node.port} at ${sentAt.toFixed(0)}`;
    };
    const kept = this.kept.get(name) ?? [];
    for (let id = 0; id < 2 * this.rounds.length; id++)
      if (this.isPromised(name, id, isGraceful) && !kept.includes(id))
        yield `${handled.includes(id) ? 'lost' : 'skipped'}: ${describe(id)}`;
    const latest = new Map<Node, number>();
    for (const [at, id] of handled.entries()) {
      const { node } = this.rounds[id >> 1]!;
      if (handled.indexOf(id) < at) yield `doubled: ${describe(id)}`;
      else if (isGraceful && id < (latest.get(node) ?? 0)) yield `reordered: ${describe(id)}`;
      latest.set(node, id);
    }
    if (!handled.includes(2 * this.rounds.length - 1))
      yield `unavailable: "${name}" missed the last group call`;
  }
}

function membersOf({ app, library }: Node, group: string): string[] {
  return app!
    .get(library.SwarmGroups)
    .members(group)
    .map(({ name }) => name);
}
