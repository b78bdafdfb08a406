// Buffers a node's recent events for the dashboard. Similar events within one second are merged into one
// entry, so a burst of thousands is cheap and doesn't evict other events.
import type { SwarmEvent, SwarmEventContent } from '../../common/events/index.js';
import { truncate } from '../../common/errors/truncate.js';

/** The minimum number of entries to retain. */
const MIN_ENTRIES = 500;
/** The number of old entries to evict at once. */
const EVICTION_BATCH = 100;
const BURST_MS = 1_000;
/** The number of recent entries that a new event can be merged into. */
const OPEN_ENTRIES = 8;
const REASON_CHARS = 300;

/** A single event, or a group of similar events within one second. */
export interface EventSummary {
  /** The entry's sequence number on its node. */
  readonly id: number;
  /** The time of the first event, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly count: number;
  /** True if all the events concern the same worker, such as one that keeps failing. */
  readonly isOneName: boolean;
  /** The first event in the group. */
  readonly event: SwarmEventContent;
}

interface Entry extends EventSummary {
  count: number;
  isOneName: boolean;
  readonly event: SwarmEvent;
  /** The position of the entry's last update, which lets readers fetch only what changed. */
  change: number;
}

/** How long an incident is reported. */
export const INCIDENT_MS = 600_000;

/**
 * True for an _incident_: an event that leaves nothing in the current state, but is worth a finding. Incidents have their own
 * buffers, so that other events can't evict them.
 */
export function isIncident({ type }: SwarmEventContent): boolean {
  return type === 'state-lost' || type === 'node-suspected';
}

export class EventSummaries {
  private readonly entries: Entry[] = [];
  private lastId = 0;
  private lastChange = 0;

  add(event: SwarmEvent): void {
    const change = ++this.lastChange;
    const { entries } = this;
    for (let index = entries.length - 1; index >= 0 && index >= entries.length - OPEN_ENTRIES; index--) {
      const entry = entries[index]!;
      if (event.at - entry.at >= BURST_MS) break;
      if (!isAlike(entry.event, event)) continue;
      entry.count++;
      entry.change = change;
      entry.isOneName &&= (entry.event as Subject).name === (event as Subject).name;
      return;
    }
    entries.push({ id: ++this.lastId, at: event.at, count: 1, isOneName: true, event, change });
    if (entries.length >= MIN_ENTRIES + EVICTION_BATCH) entries.splice(0, EVICTION_BATCH);
  }

  /** The position of the latest change. Pass it to `since` to get later changes. */
  get position(): number {
    return this.lastChange;
  }

  /** Returns up to `limit` of the newest entries added or updated after `position`, oldest first. */
  since(position: number, limit: number): EventSummary[] {
    return this.entries
      .filter(({ change }) => change > position)
      .slice(-limit)
      .map(({ id, at, count, isOneName, event }) => ({ id, at, count, isOneName, event: shortened(event) }));
  }
}

/** The event fields that decide whether two events are merged. `name` may differ within a group. */
interface Subject {
  readonly type: string;
  readonly name?: string;
  readonly workerType?: string;
  readonly node?: string;
  readonly to?: string;
  readonly pattern?: string;
  readonly job?: string;
  readonly reason?: string;
  readonly sleeping?: true;
  readonly certain?: boolean;
}

/** True if both events can be merged into one entry. This is a hot path. */
function isAlike(one: Subject, other: Subject): boolean {
  return (
    one.type === other.type &&
    one.workerType === other.workerType &&
    one.node === other.node &&
    one.to === other.to &&
    one.pattern === other.pattern &&
    one.job === other.job &&
    one.certain === other.certain &&
    // The reasons of other events are free text, which would keep a burst from being merged.
    (one.type !== 'worker-stopped' || (one.reason === other.reason && one.sleeping === other.sleeping))
  );
}

function shortened({ at: _at, ...event }: SwarmEvent): SwarmEventContent {
  return 'reason' in event ? { ...event, reason: truncate(event.reason, REASON_CHARS) } : event;
}
