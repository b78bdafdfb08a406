// Combines this node's view of the cluster with the reports from its peers. It works only with aggregates, so
// its cost grows with the number of nodes and worker types, not workers.
import type { NodeReport } from '../nest/monitoring/index.js';
import type { SwarmVitals, TypeRows, TypeVitals } from '../kernel/monitoring/vitals.interface.js';
import type { SwarmReports } from './swarm-reports.js';
import type { NodeView, OverviewView, TypeView } from './swarm-view.interface.js';
import { nodeName } from './text/words.js';

type Workers = OverviewView['workers'];

/**
 * The status and number of one type's workers on one node. `waiting` counts the workers that are waiting to
 * start on an otherwise healthy node.
 */
interface CountedRows {
  readonly rows: TypeRows;
  readonly status: keyof Workers;
  readonly count: number;
  readonly waiting: number;
}

/** How long a new node can run before it's expected to have a lease. */
const SETTLING_MS = 10_000;

export class SwarmPicture {
  readonly nodes: readonly NodeView[];
  readonly types: readonly TypeView[];
  readonly workers: Workers;
  private readonly typesByName: ReadonlyMap<string, TypeVitals>;
  /** Maps each unreachable node to the worker types that it may still be running. */
  private readonly unreachable: ReadonlyMap<string, readonly string[]>;
  private readonly counted: readonly CountedRows[];

  constructor(
    readonly vitals: SwarmVitals,
    private readonly reports: Pick<SwarmReports, 'of' | 'all' | 'failureOf'>,
  ) {
    this.typesByName = new Map(vitals.types.map((type) => [type.type, type]));
    const hasEnded = new Set(vitals.lost.flatMap(({ id, wasSilent }) => (wasSilent ? [] : id)));
    this.unreachable = new Map(
      vitals.missing
        .filter(({ node }) => !hasEnded.has(node))
        .map(({ node, workerTypes }) => [node, workerTypes]),
    );
    this.counted = vitals.rows.map((rows) => this.count(rows));
    const isGone = new Set([...vitals.lost.map(({ id }) => id), ...this.unreachable.keys()]);
    for (const { node, isMember } of vitals.rows) if (!isMember) isGone.add(node);
    for (const { id } of vitals.nodes) isGone.delete(id);
    const hosts = vitals.nodes.filter(({ hosting, status }) => hosting && status === 'up');
    const weight = hosts.reduce((sum, node) => sum + node.weight, 0);
    this.nodes = [
      ...[...isGone].sort().map((id) => this.goneNode(id)),
      ...vitals.nodes
        .map((node) => this.memberNode(node, hosts.includes(node) ? node.weight / weight : 0))
        .sort((a, b) => (a.id < b.id ? -1 : 1)),
    ];
    this.types = vitals.types
      .map((type) => this.typeView(type))
      .sort(
        (a, b) => Number(b.halted !== undefined) - Number(a.halted !== undefined) || b.workers - a.workers,
      );
    this.workers = this.sumOf(() => true);
  }

  /** This node's time, in milliseconds since the Unix epoch. */
  get now(): number {
    return this.vitals.at;
  }

  type(name: string): TypeVitals | undefined {
    return this.typesByName.get(name);
  }

  /** Returns why the last status query to a member failed, or `undefined` if it succeeded. */
  whySilent(node: string): string | undefined {
    return this.reports.failureOf(node);
  }

  /** Returns why a type's workers are paused on a node, or `undefined` if they aren't. */
  whyPaused(node: string, type: string): string | undefined {
    const halted = this.whyHalted(this.type(type));
    if (halted !== undefined) return halted;
    return this.lostLeases(node)?.includes(type) ? `${nodeName(node)} has no lease for ${type}` : undefined;
  }

  /** Counts the workers in the matching rows by status. */
  sumOf(isCounted: (rows: TypeRows) => boolean): Workers {
    const sum = { running: 0, waiting: 0, paused: 0, unreachable: 0 };
    for (const { rows, status, count, waiting } of this.counted) {
      if (!isCounted(rows)) continue;
      sum[status] += count;
      sum.waiting += waiting;
    }
    return sum;
  }

  private count(rows: TypeRows): CountedRows {
    const { node, isMember, type, running, starting, suspended } = rows;
    const count = running + starting + suspended;
    if (!isMember && this.isUnreachable(node, type))
      return { rows, status: 'unreachable', count, waiting: 0 };
    if (this.whyPaused(node, type) !== undefined) return { rows, status: 'paused', count, waiting: 0 };
    if (!isMember) return { rows, status: 'waiting', count, waiting: 0 };
    return { rows, status: 'running', count: running, waiting: starting + suspended };
  }

  private whyHalted(type: TypeVitals | undefined): string | undefined {
    if (type?.quorum === undefined || !type.isBelowQuorum) return undefined;
    return `${type.hosts} of ${type.quorum} required nodes reachable`;
  }

  /** Returns why a member is unfit, if it is. This node's own status is newer than its report. */
  unfitnessOf(node: string, report: NodeReport | undefined): SwarmVitals['unfit'] {
    return node === this.vitals.self.id ? this.vitals.unfit : report?.unfit;
  }

  /** True if the node is unreachable and may still be running workers of the type. */
  isUnreachable(node: string, type: string): boolean {
    return this.unreachable.get(node)?.includes(type) === true;
  }

  /**
   * Returns the types for which a node should have a lease but doesn't. Ignores newly started nodes, and
   * surplus nodes that don't host the type.
   */
  private lostLeases(node: string): readonly string[] | null | undefined {
    const { self, leases, exceeded, nodes } = this.vitals;
    const own = leases.length === 0 ? null : leases.flatMap(({ type, leftMs }) => (leftMs > 0 ? [] : type));
    const lost = node === self.id ? own : this.reports.of(node)?.lostLeases;
    if (!lost?.length) return lost;
    const startedAt = nodes.find(({ id }) => id === node)?.startedAt ?? 0;
    if (this.now - startedAt < SETTLING_MS) return [];
    return lost.filter((type) => !exceeded.some((one) => one.type === type && one.nodes.includes(node)));
  }

  private memberNode(node: SwarmVitals['nodes'][number], share: number): NodeView {
    const { id, name, labels, zone, status, startedAt } = node;
    const report = this.reports.of(id);
    const { running, waiting, paused } = this.sumOf((rows) => rows.node === id && rows.isMember);
    const fault = this.problemOf(node, report);
    return {
      id,
      name,
      status: status === 'suspect' ? 'unreachable' : status === 'down' ? 'gone' : status,
      ...(fault !== undefined && { fault }),
      workers: running,
      waiting,
      paused,
      share,
      labels,
      ...(zone !== undefined && { zone }),
      messagesPerSecond: rounded(report?.messagesPerSecond),
      cpuPercent: report?.cpuPercent ?? null,
      memoryPercent: report?.memoryPercent,
      loopDelayMs: report?.loopDelayMs ?? null,
      version: report?.version ?? null,
      upSince: startedAt,
      lostLeases: this.lostLeases(id) ?? null,
    };
  }

  private problemOf(
    { id, status, startedAt, canBeAsked }: SwarmVitals['nodes'][number],
    report: NodeReport | undefined,
  ): string | undefined {
    if (status === 'suspect') return 'Suspected';
    if (status === 'joining') return 'Joining';
    if (status === 'leaving') return 'Leaving';
    if (canBeAsked && this.whySilent(id) !== undefined) return 'Not responding';
    const unfit = this.unfitnessOf(id, report);
    if (unfit) return `Unfit: ${unfit.faults.join(', ')}`;
    const lost = this.lostLeases(id) ?? [];
    if (lost.length > 0) return `No lease for ${lost.join(', ')}`;
    const delay = report?.loopDelayMs ?? 0;
    const isBooting = this.now - startedAt < BOOT_DELAYS_MS;
    return delay >= STALL_MS && !isBooting ? `Stalled for ${delay.toLocaleString('en-US')} ms` : undefined;
  }

  /**
   * Describes a former member that crashed recently, or whose workers or quorum seats haven't been taken over
   * yet.
   */
  private goneNode(id: string): NodeView {
    const lost = this.vitals.lost.find((node) => node.id === id);
    const isUnheard = this.unreachable.has(id) || lost?.wasSilent === true;
    const { waiting, paused, unreachable } = this.sumOf((rows) => rows.node === id && !rows.isMember);
    const fault = isUnheard ? 'Unreachable' : lost ? 'Down' : 'Left, workers waiting to restart';
    return {
      id,
      name: nodeName(id),
      status: isUnheard ? 'unreachable' : 'gone',
      fault,
      workers: unreachable,
      waiting,
      paused,
      share: 0,
      labels: {},
      messagesPerSecond: null,
      cpuPercent: null,
      loopDelayMs: null,
      version: null,
      upSince: null,
      lostLeases: null,
    };
  }

  private typeView(vitals: TypeVitals): TypeView {
    const { type, placedBy, keptIn } = vitals;
    const { running, waiting, paused, unreachable } = this.sumOf((rows) => rows.type === type);
    const reports = this.reports.all().flatMap(({ types }) => types.filter((one) => one.type === type));
    const sizes = reports.flatMap(({ stateBytes }) => stateBytes ?? []);
    const halted = this.whyHalted(vitals);
    return {
      type,
      placedBy,
      workers: running + waiting + paused + unreachable,
      notAtWork: waiting + paused + unreachable,
      messagesPerSecond: Math.round(sumOf(reports.map(({ messagesPerSecond }) => messagesPerSecond ?? 0))),
      failedLastHour: sumOf(reports.map(({ failedLastHour }) => failedLastHour)),
      stateBytes: sizes.length === 0 ? null : Math.round(sumOf(sizes) / sizes.length),
      keptIn: keptIn ?? reports.find((report) => report.keptIn !== null)?.keptIn ?? 'nowhere',
      ...(halted !== undefined && { halted }),
    };
  }
}

/** The event loop delay at which a node is flagged, because callers start to notice it. */
const STALL_MS = 200;
/** How long after startup event loop delays are ignored, because loading modules blocks the event loop. */
const BOOT_DELAYS_MS = 80_000;

export function sumOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}

function rounded(value: number | null | undefined): number | null {
  return value === null || value === undefined ? null : Math.round(value);
}
