// Describes a failing reminder, for the overview and for its worker's own findings.
import type { FailingReminderView, Finding } from '../swarm-view.interface.js';
import { counted } from './quantities.js';

/** Returns a finding without its title. */
export function reminderTroubleOf({
  pattern,
  attempts,
  isQuarantined,
}: FailingReminderView): Omit<Finding, 'title'> {
  const retry = isQuarantined
    ? 'Crashes have interrupted it, so it’s retried only once an hour.'
    : 'It’s retried automatically.';
  return {
    level: isQuarantined ? 'act' : 'watch',
    text: [`Its “${pattern}” reminder has failed ${counted(attempts, 'time')} in a row. ${retry}`],
    remedy: ['Fix the error, or cancel the reminder. The Events page and the node’s log have the error.'],
  };
}
