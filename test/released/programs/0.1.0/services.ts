// Written against 0.1.0. Never changed: see the README of the folder above.
import { Injectable } from '@nestjs/common';
import {
  type Answer,
  type CallOptions,
  type DrainReport,
  type HandlerOf,
  type MemberOutcome,
  type MessageArgs,
  type NodeStatus,
  type PlacementExplanation,
  type RegisterArgs,
  type RegistryEvent,
  type RegistryFilter,
  type StartArgs,
  SwarmCluster,
  type SwarmEvent,
  type SwarmEventContent,
  SwarmGroups,
  type SwarmNode,
  SwarmRegistry,
  type SwarmSnapshot,
  type TransportSnapshot,
  type WorkerRef,
} from 'nestjs-swarm';
import type { Observable, Subscription } from 'rxjs';
import { Device, type DeviceArgs, Lamp, Ledger, type Reading } from './workers.js';

const soon: CallOptions = { timeoutMs: 100 };

@Injectable()
export class Devices {
  constructor(
    private readonly swarm: SwarmRegistry,
    private readonly groups: SwarmGroups,
    private readonly cluster: SwarmCluster,
  ) {}

  async register(): Promise<boolean> {
    const device: WorkerRef<Device> = await this.swarm.register('a', Device, { model: 'x' });
    await this.swarm.register('b', Device, { model: 'x' }, soon);
    const byType: WorkerRef = await this.swarm.register('c', 'device', { model: 'x' }, soon);
    const ledger: WorkerRef<Ledger> = await this.swarm.registerOrGet('d', Ledger);
    await this.swarm.registerOrGet('e', 'device', { model: 'x' }, soon);
    await this.swarm.register('f', Lamp);
    await this.swarm.register('g', Lamp, 60, soon);
    const local: WorkerRef<Ledger> = await this.swarm.registerLocal('h', new Ledger());
    const gone: boolean = await this.swarm.unregister(local.name);
    return gone && device.type === byType.type && ledger.node !== undefined;
  }

  async find(): Promise<string[]> {
    const any: WorkerRef | undefined = this.swarm.whereis('a');
    const device: WorkerRef<Device> | undefined = this.swarm.whereis('a', Device);
    const located: WorkerRef<Device> | undefined = await this.swarm.locate<Device>('a', soon);
    const filter: RegistryFilter<Device> = { prefix: 'a', type: Device, node: 'n', group: 'g' };
    const names = Array.from(this.swarm.registered(filter), (ref: WorkerRef<Device>) => ref.name);
    for (const { name } of this.swarm.registered({ type: 'device' })) names.push(name);
    const count: number = this.swarm.count();
    return [...names, `${count}`, `${any?.fence}`, `${device?.node}`, `${located?.type}`];
  }

  async send(device: WorkerRef<Device>, ledger: WorkerRef<Ledger>): Promise<unknown[]> {
    const total: number = await device.call('record', 1);
    const later: number = await device.call('record', 1, soon);
    const name: string = await device.call('describe');
    const reading: Reading = await device.call('convert', { value: 1 });
    const maybe: number | undefined = await device.call('maybe');
    const last: number = await device.call('stream', undefined, soon);
    const compared: number = await device.call('compare', device);
    const pong: 'pong' = await this.swarm.call(ledger, 'ping');
    const typed: { total: number } = await this.swarm.call<{ total: number }>('a', 'record', 1, soon);
    device.cast('reset');
    this.swarm.cast(device, 'reset');
    this.swarm.cast('a', 'record', 1);
    const json = device.toJSON();
    const where: string | undefined = json.node ?? json.fence?.toFixed();
    return [
      total,
      later,
      name,
      reading,
      maybe,
      last,
      compared,
      pong,
      typed.total,
      json.name + json.type,
      where,
    ];
  }

  /** A helper that takes any worker class. */
  ask<W, K extends HandlerOf<W>>(
    ref: WorkerRef<W>,
    pattern: K,
    ...message: MessageArgs<W, K>
  ): Promise<Answer<W, K>> {
    return this.swarm.call(ref, pattern, ...message);
  }

  async group(device: WorkerRef<Device>): Promise<string[]> {
    await this.groups.join('g', device);
    await this.groups.join('g', 'b');
    await this.groups.leave('g', 'b');
    const members: WorkerRef[] = this.groups.members('g');
    const groups: string[] = this.groups.groups();
    const addressed: number = this.groups.publish('g', 'reset');
    const totals: number[] = await this.groups.multiCall<number>('g', 'record', 1, soon);
    const outcomes: Array<MemberOutcome<number>> = await this.groups.multiCallSettled<number>(
      'g',
      'record',
      1,
      soon,
    );
    const answers = outcomes.map(
      ({ member, value, error }) => `${member.name}: ${error ? error.message : value.toFixed()}`,
    );
    return [...answers, ...groups, `${members.length} ${addressed} ${totals.length}`];
  }

  watch(): Subscription {
    const changes: Observable<RegistryEvent> = this.swarm.watch({ prefix: 'a' });
    this.swarm.watch();
    return changes.subscribe(({ type, name, workerType, node, fence, groups }) => {
      if (type === 'registered') console.log(name, workerType, node, fence.toFixed());
      else if (type === 'updated') console.log(name, groups.join());
      else console.log(name, type === 'unregistered');
    });
  }

  async operate(): Promise<DrainReport> {
    await this.cluster.ready();
    await this.cluster.ready({ nodes: 3, timeoutMs: 100 });
    await this.cluster.settled();
    await this.cluster.settled({ timeoutMs: 100 });
    console.log(
      this.cluster.ownerOf('a'),
      this.cluster.ownerOf('a', Device),
      this.cluster.ownerOf('a', 'device'),
    );
    await this.cluster.drain();
    const report: DrainReport = await this.cluster.drain({ timeoutMs: 100 });
    for (const { name, type, reason } of report.left) console.log(name, type, reason);
    console.log(report.moved, report.tookMs);
    return report;
  }

  events(): Subscription {
    const events: Observable<SwarmEvent> = this.cluster.events$;
    return events.subscribe((event) => console.log(new Date(event.at), told(event)));
  }

  status(): string {
    const self: SwarmNode = this.cluster.self;
    const nodes: SwarmNode[] = this.cluster.nodes();
    return [self, ...nodes].map(described).join('\n');
  }

  look(): string {
    return [inspected(this.cluster.inspect()), explained(this.cluster.explain('a'))].join('\n');
  }
}

export const deviceArgs: StartArgs<Device> = { model: 'x' } satisfies DeviceArgs;
export const registration: RegisterArgs<Device> = [deviceArgs, soon];

const words: Readonly<Partial<Record<NodeStatus, string>>> = {
  joining: 'starts',
  up: 'works',
  leaving: 'ends',
  suspect: 'is silent',
  down: 'is gone',
};

function described(node: SwarmNode): string {
  const { id, name, host, port, incarnation, status, weight, labels, hosting, types } = node;
  const zone: string | undefined = labels['zone'];
  return `${id} ${name} ${host}:${port.toFixed()} ${incarnation.toFixed()} ${words[status] ?? status} ${weight.toFixed()} ${zone} ${hosting ? types.join() : ''}`;
}

/** Every event, with each of its fields. */
function told(event: SwarmEventContent): string {
  switch (event.type) {
    case 'node-up':
    case 'swarm-merged':
      return event.node;
    case 'node-down':
    case 'node-suspected':
      return event.node + event.reason;
    case 'suspicion-refuted':
      return event.node + event.heardBy;
    case 'node-fenced':
      return event.node + event.by + event.incarnation.toFixed();
    case 'node-released':
      return event.node + event.workerTypes.join();
    case 'self-fenced':
      return event.by;
    case 'lease-lost':
    case 'lease-regained':
    case 'quorum-lost':
    case 'quorum-regained':
      return event.workerTypes.join();
    case 'relay-opened':
      return event.node + event.via;
    case 'relay-closed':
      return event.node + event.via + event.reason;
    case 'quorum-exceeded':
      return event.workerType + event.nodes.join();
    case 'worker-started':
      return event.name + event.workerType + event.fence.toFixed();
    case 'worker-moved':
      return event.name + event.workerType + event.from + event.to + event.fence.toFixed();
    case 'handoff-failed':
      return event.name + event.workerType + event.to + event.reason;
    case 'worker-failed':
      return event.name + event.workerType + event.reason + event.pauseMs.toFixed();
    case 'worker-stopped':
      return event.name + event.workerType + event.reason;
    case 'conflict-resolved':
      return event.name + event.winner + event.loser;
    case 'message-dropped':
      return event.name + event.pattern + event.reason;
    default:
      return 'something new';
  }
}

function inspected(snapshot: SwarmSnapshot): string {
  const { self, nodes, ring, rows, workers, pausing, withoutQuorum, leases, missing, exceeded } = snapshot;
  const { moves, queues, counters, transport } = snapshot;
  return [
    ...[self, ...nodes].map(described),
    ...ring,
    ...rows.map(
      ({ node, incarnation, seq, digest, starting, running, arriving, parked, orphaned }) =>
        node + (incarnation + seq + digest + starting + running + arriving + parked + orphaned),
    ),
    (workers + pausing).toFixed(),
    ...withoutQuorum,
    ...leases.map(({ type, leftMs }) => type + leftMs.toFixed()),
    ...missing.map(
      ({ node, incarnation, fencedBy, workerTypes }) =>
        node + incarnation.toFixed() + fencedBy.join() + workerTypes.join(),
    ),
    ...exceeded.map((one) => one.type + one.nodes.join()),
    ...moves.map(({ name, to, step }) => name + to + step),
    ...Object.entries(queues).map(([queue, length]) => queue + length.toFixed()),
    ...Object.entries(counters).map(([counter, count]) => counter + count.toFixed()),
    linked(transport),
  ].join();
}

function linked({ links, counters }: TransportSnapshot): string {
  const lines = links.map(
    ({ peer, via, queuedBytes, framesIn, framesOut, bytesIn, bytesOut }) =>
      peer + (via ?? '') + (queuedBytes + framesIn + framesOut + bytesIn + bytesOut),
  );
  return [...lines, counters['malformed']?.toFixed()].join();
}

function explained(explanation: PlacementExplanation): string {
  const { name, status, type, node, fence, groups, pinned, owner, misplaced, reason } = explanation;
  const { candidates, rivals, history } = explanation;
  const known: ReadonlyArray<PlacementExplanation['status']> = [
    'unknown',
    'claiming',
    'starting',
    'running',
    'arriving',
    'parked',
    'orphaned',
  ];
  return [
    `${name} ${known.indexOf(status)} ${type} ${node} ${fence?.toFixed()} ${groups.join()} ${pinned} ${owner} ${misplaced}`,
    reason,
    ...candidates.map((candidate) => candidate.node + (candidate.refusal ?? '')),
    ...rivals.map((rival) => rival.node + rival.fence.toFixed() + rival.status),
    ...history.map(({ at, what }) => at.toFixed() + what),
  ].join('\n');
}
