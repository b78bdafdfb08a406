// Spreads replicas over a set of nodes: across zones first, and by consistent hashing within each zone.
import { groupBy } from '../../../common/collections/group-by.js';
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { NodeId, NodeInfo } from '../../../protocol/node-info.js';
import { ring } from '../../distribution/ring-strategy.js';
import type { Placement } from '../../distribution/strategy.interface.js';

/** Maximum number of cached lists of replica nodes. */
const MAX_LISTS = 4_096;

const NO_NODES: readonly NodeId[] = Object.freeze([]);

/** The candidates that share a zone, or those that have none. */
class Zone {
  private placement: Placement | undefined;

  constructor(readonly nodes: readonly NodeInfo[]) {}

  /** Returns the node that gets a name's first replica in this zone. */
  nodeFor(name: string): NodeId | undefined {
    // Skip the ring for a single node. With one zone per host, those rings would flush the ring cache.
    if (this.nodes.length === 1) return this.nodes[0]?.id;
    return (this.placement ??= ring().place(this.nodes)).nodeFor(name);
  }

  /** Returns all of the zone's nodes, starting with `first`. */
  nodesFrom(first: NodeId | undefined): NodeId[] {
    const ids = this.nodes.map(({ id }) => id);
    const at = ids.findIndex((id) => id === first);
    return [...ids.slice(at), ...ids.slice(0, at)];
  }
}

/**
 * The nodes that are eligible to hold one worker type's replicas. Zones take turns providing a replica node:
 * first the other zones, then the nodes without a zone, which might be anywhere, and then the worker's zone.
 */
export class ReplicaCandidates {
  /** The zones in the order of their turns. */
  private readonly zones: readonly Zone[];
  /** The number of leading `zones` that can take the first turn. Their order is rotated for each name. */
  private readonly leading: number;
  /** Chooses the first replica node among all nodes of the leading zones, so that load follows weight. */
  private readonly placement: Placement | undefined;
  /** The position in `zones` of each node's zone. */
  private readonly positions = new Map<NodeId, number>();
  /** Lists of replica nodes, keyed by their first node in each zone. Thousands of workers share each list. */
  private readonly lists = new Map<string, readonly NodeId[]>();

  constructor(
    private readonly nodes: readonly NodeInfo[],
    /** The number of replica nodes per worker. */
    private readonly count: number,
    /** The zone of the workers' node. Without one, no zone is known to be different, so zones are ignored. */
    ownZone: string | undefined,
  ) {
    const byZone = groupBy(nodes, ({ zone }) => (ownZone === undefined ? undefined : zone));
    const others = [...otherZones(nodes, ownZone)].sort();
    const groups = [...new Set([...others, undefined, ownZone])]
      .map((zone) => byZone.get(zone))
      .filter((group) => group !== undefined);
    groups.forEach((group, position) => group.forEach(({ id }) => this.positions.set(id, position)));
    this.zones = groups.map((group) => new Zone(group));
    this.leading = Math.max(others.length, 1);
    this.placement = nodes.length > 0 ? ring().place(groups.slice(0, this.leading).flat()) : undefined;
  }

  /** True if these nodes would lead to the same replica nodes for every name. */
  isSameFor(nodes: readonly NodeInfo[]): boolean {
    return (
      nodes.length === this.nodes.length &&
      nodes.every(({ id, weight, zone }, at) => {
        const known = this.nodes[at];
        return id === known?.id && weight === known.weight && zone === known.zone;
      })
    );
  }

  /** Returns true if `nodes` are all candidates, and survive the same zone failures as the `usual` choice. */
  areAsSafe(nodes: readonly NodeId[], usual: readonly NodeId[]): boolean {
    const { positions } = this;
    if (nodes.length !== usual.length || !nodes.every((node) => positions.has(node))) return false;
    if (this.zones.length === 1) return true;
    // The leading zones are interchangeable, as long as the replicas are spread over as many.
    const spreadOf = (list: readonly NodeId[]): string => {
      const zones = list.map((node) => positions.get(node)!);
      const kinds = zones.map((zone) => Math.max(zone, this.leading - 1)).sort((a, b) => a - b);
      return `${new Set(zones).size} ${kinds.join()}`;
    };
    return spreadOf(nodes) === spreadOf(usual);
  }

  replicaNodesOf(name: string): readonly NodeId[] {
    const first = this.placement?.nodeFor(name);
    if (first === undefined) return NO_NODES;
    const turns = Math.min(this.count, this.zones.length);
    let key = first;
    for (let turn = 1; turn < turns; turn++) key += `\n${this.zoneAt(turn, first).nodeFor(name)}`;
    let list = this.lists.get(key);
    if (!list) {
      const queues = Array.from({ length: turns }, (_, turn) => {
        const zone = this.zoneAt(turn, first);
        return zone.nodesFrom(turn === 0 ? first : zone.nodeFor(name));
      });
      list = interleave(queues).slice(0, this.count);
      keepLatest(this.lists, key, list, MAX_LISTS);
    }
    return list;
  }

  /** Returns the zone that takes a turn, given the first replica node. */
  private zoneAt(turn: number, first: NodeId): Zone {
    const start = this.positions.get(first) as number;
    return this.zones[turn < this.leading ? (start + turn) % this.leading : turn] as Zone;
  }
}

/** Returns the zones of these nodes that are known to differ from `ownZone`. */
export function otherZones(nodes: readonly NodeInfo[], ownZone: string | undefined): ReadonlySet<string> {
  const zones = new Set<string>();
  if (ownZone === undefined) return zones;
  for (const { zone } of nodes) if (zone !== undefined && zone !== ownZone) zones.add(zone);
  return zones;
}

/** Returns the first node of every queue, then the second node of every queue, and so on. */
function interleave(queues: ReadonlyArray<readonly NodeId[]>): NodeId[] {
  const rounds = Math.max(...queues.map(({ length }) => length));
  return Array.from({ length: rounds }, (_, round) => queues.flatMap((queue) => queue[round] ?? [])).flat();
}
