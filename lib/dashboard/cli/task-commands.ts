// The CLI commands that list, retry, and cancel tasks.
import type { FailingTasksView } from '../swarm-view.interface.js';
import { counted } from '../text/quantities.js';
import { visibleText } from '../text/unseen.js';
import type { CommandLine } from './command-line.js';
import type { DashboardClient } from './dashboard-client.js';
import { CommandError, EXIT, type ExitCode } from './exit-code.js';
import { json } from './terminal-text.js';
import type { Terminal } from './terminal.interface.js';

/** Prints one line per task, with tabs between the values. Nothing is shortened, so that scripts can use them. */
export async function tasks(
  client: DashboardClient,
  { isJson }: CommandLine,
  terminal: Terminal,
): Promise<ExitCode> {
  const found = await client.get<FailingTasksView>('tasks');
  const lines = found.tasks.map(({ name, task, key, status, attempts, reason = '' }) =>
    [name, task, key, status, counted(attempts, 'attempt'), reason].map((one) => visibleText(one)).join('\t'),
  );
  if (isJson) terminal.print(json(found));
  else if (lines.length > 0) terminal.print(`${lines.join('\n')}\n`);
  else if (found.isComplete) terminal.complain('No task is failing.\n');
  if (!found.isComplete)
    terminal.complain(
      "The list may be incomplete: it's too long, or a node didn't reply or has an older release.\n",
    );
  return lines.length === 0 ? EXIT.ok : EXIT.unhealthy;
}

export async function actOnTask(
  client: DashboardClient,
  line: CommandLine,
  terminal: Terminal,
): Promise<ExitCode> {
  const { action, task, key } = line.taskAction!;
  const answer = await client.post<{ readonly done: boolean }>('task', {
    name: line.subject,
    action,
    task,
    key,
  });
  const isCancel = action === 'cancel';
  if (!answer.done)
    throw new CommandError(
      EXIT.unknown,
      isCancel ? 'Task not found.' : "Task not found, or it isn't failing.",
    );
  terminal.print(
    line.isJson ? json(answer) : `The task ${isCancel ? 'was canceled' : 'is being retried'}.\n`,
  );
  return EXIT.ok;
}
