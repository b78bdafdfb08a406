// Display labels shared by the dashboard and CLI.
import type { FindingLevel, NameHit, OverviewView, SleepingView, TypeView } from '../swarm-view.interface.js';
import { clock, count, counted } from './quantities.js';

export const LEVELS: Readonly<Record<FindingLevel, string>> = {
  act: 'Critical',
  watch: 'Warning',
  note: 'Info',
};

export const ACTIONS_DISABLED =
  'Actions are disabled. Set `actions: true` in SwarmDashboardModule.forRoot().';

/** Labels for a worker type's durability. */
export const DURABILITY_LABELS: Readonly<Record<TypeView['keptIn'], string>> = {
  store: 'persisted',
  copies: 'replicated',
  moves: 'moves only',
  nowhere: 'not saved',
};

export const STATUSES: Readonly<Record<NameHit['status'], string>> = {
  running: 'running',
  waiting: 'waiting to start',
  paused: 'paused',
  asleep: 'asleep',
};

/** Returns the name part of a node ID (`name@host:port`). */
export function nodeName(id: string): string {
  const end = id.lastIndexOf('@');
  return end > 0 ? id.slice(0, end) : id;
}

/** The overview fields that determine the cluster's health. */
export type Health = Pick<OverviewView, 'at' | 'findings'> &
  Partial<Pick<OverviewView, 'workers' | 'sleeping'>>;

/** Returns the most severe finding, or `undefined` if the cluster is healthy. Notes don't affect health. */
export function worstOf({ findings }: Pick<OverviewView, 'findings'>) {
  return findings.find(({ level }) => level !== 'note');
}

/** Returns a one-line summary of the cluster's health. */
export function verdict(overview: Health, isPast = false): string {
  const worst = worstOf(overview);
  if (worst !== undefined) return worst.title;
  if (isPast) return `The cluster was healthy at ${clock(overview.at)}`;
  return isEmpty(overview) ? 'The cluster is up but has no workers yet' : 'The cluster is healthy';
}

/** True if the cluster is known to have no workers, whether running or asleep. */
export function isEmpty({ workers, sleeping }: Health): boolean {
  if (!workers || mayHaveSleeping(sleeping)) return false;
  return workers.running + workers.waiting + workers.paused + workers.unreachable === 0;
}

export function mayHaveSleeping(sleeping: SleepingView | null | undefined): boolean {
  return sleeping === null || (sleeping !== undefined && (sleeping.count > 0 || sleeping.hasMore));
}

/** Formats the number of sleeping workers, such as `392` or `20,000+`. */
export function sleepingCount(sleeping: SleepingView | null | undefined): string {
  if (!sleeping) return sleeping === null ? 'unknown' : '–';
  return `${count(sleeping.count)}${sleeping.hasMore ? '+' : ''}`;
}

/** Summarizes the cluster's size, such as `3 nodes running 12,480 workers`. */
export function load(
  { nodes, workers, sleeping }: Pick<OverviewView, 'nodes' | 'workers' | 'sleeping'>,
  isPast = false,
): string {
  const up = nodes.filter(({ status }) => status !== 'gone' && status !== 'unreachable').length;
  const verb = isPast ? 'ran' : 'running';
  const asleep = sleeping && sleeping.count > 0 ? ` (${sleepingCount(sleeping)} more asleep)` : '';
  return `${counted(up, 'node')} ${verb} ${counted(workers.running, 'worker')}${asleep}`;
}
