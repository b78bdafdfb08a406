// Finds the local workers that a failure keeps from running. It reads their rows, so a worker is listed for as long as it's down.
import { isHiddenType } from '../../protocol/hidden-types.js';
import { describeCrashes } from '../registry/blocked-worker.js';
import { type Row, RowStatus } from '../registry/row.js';
import type { MonitoredNode } from './monitored-node.interface.js';

const MAX_NAMES = 5;

/** One type's workers that are waiting to restart on a node. */
export interface FailedWorkers {
  readonly type: string;
  /** True if they have crashed too many processes. */
  readonly isBlocked: boolean;
  readonly count: number;
  /** The first few. */
  readonly names: readonly string[];
  /** Why the first one has failed. */
  readonly reason: string;
}

/** Returns why a local worker is down, or `undefined` if it's running or hasn't failed. */
export function failureOf({ supervisor }: MonitoredNode, row: Row): string | undefined {
  if (row.isRunningOrPrepared) return undefined;
  const crashed = row.crashes && row.isSuspended ? `it ${describeCrashes(row.crashes)}` : undefined;
  return row.isBlocked ? crashed : (supervisor.lastFailureOf(row) ?? crashed);
}

/** Groups the local workers that have a `failureOf`. Scans the rows only if there can be any. */
export function failedWorkersOf(parts: MonitoredNode): FailedWorkers[] {
  const { rows, supervisor, logPublisher } = parts;
  const { table } = logPublisher.log;
  const isRetrying = supervisor.hasFailures && table.count(RowStatus.starting) > 0;
  if (!isRetrying && table.count(RowStatus.suspended) === 0) return [];
  const groups = new Map<string, FailedWorkers & { count: number; names: string[] }>();
  for (const row of rows.values()) {
    const reason = failureOf(parts, row);
    if (reason === undefined || isHiddenType(row.type)) continue;
    const { name, type, isBlocked } = row;
    const key = `${isBlocked} ${type}`;
    const group = groups.get(key) ?? { type, isBlocked, count: 0, names: [], reason };
    if (group.count++ < MAX_NAMES) group.names.push(name);
    groups.set(key, group);
  }
  return [...groups.values()];
}
