import type { NodeReport } from '../../nest/monitoring/index.js';
import type { EventFeed } from '../event-feed.js';
import type { SwarmPicture } from '../swarm-picture.js';
import type { FailingTasksView, JobsView, JobView } from '../swarm-view.interface.js';

/** The result of a search for failing tasks. `fault` says why it has failed. */
export type CheckedTasks = FailingTasksView & { readonly fault?: string };

/** The data in which findings are looked for. It has no ordinary events, because a problem can outlast them. */
export interface FindingsSource {
  readonly picture: SwarmPicture;
  /** See `isIncident`. */
  readonly incidents: Pick<EventFeed, 'since'>;
  readonly reports: ReadonlyMap<string, NodeReport>;
  readonly jobs: readonly JobView[];
  readonly singletons: JobsView['singletons'];
  readonly tasks: CheckedTasks;
}
