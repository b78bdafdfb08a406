import type { NodeReport } from '../../nest/monitoring/index.js';
import type { EventFeed } from '../event-feed.js';
import type { SwarmPicture } from '../swarm-picture.js';
import type { FailingTasksView, JobView } from '../swarm-view.interface.js';

/** The data in which findings are looked for. */
export interface FindingsSource {
  readonly picture: SwarmPicture;
  readonly feed: Pick<EventFeed, 'since'>;
  readonly reports: ReadonlyMap<string, NodeReport>;
  readonly jobs: readonly JobView[];
  /** `undefined` if no task has failed lately. */
  readonly tasks: FailingTasksView | undefined;
  /** True if the worker is registered but not running. */
  isSuspended(name: string): boolean;
}
