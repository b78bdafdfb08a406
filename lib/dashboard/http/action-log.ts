// Logs each of an operator's actions, from the page or the CLI.
import type { LoggerService } from '@nestjs/common';
import { messageOf } from '../../common/errors/thrown.js';
import { visibleText } from '../text/unseen.js';

/** Other parameters aren't logged, because a guard may read a token from the query. */
const PARAMETERS = ['action', 'name', 'node', 'job', 'task', 'key', 'to', 'force', 'pause'];

/** The reply to an action. `message` is a skipped message, which is state, so it isn't logged. */
export interface ActionResult {
  readonly done: boolean;
  /** True if an unregistered worker is still waiting for its outbox or projections. */
  readonly isEnding?: boolean;
  readonly message?: string | undefined;
}

/** Runs an action, and logs its result. That's a warning, because many applications turn off the lower levels. */
export async function withLog(
  logger: LoggerService,
  {
    route,
    query,
    operator,
  }: { readonly route: string; readonly query: URLSearchParams; readonly operator: unknown },
  run: () => Promise<ActionResult>,
): Promise<ActionResult> {
  const who = operator === undefined ? 'An operator' : `The operator ${JSON.stringify(messageOf(operator))}`;
  const given = PARAMETERS.filter((key) => query.has(key)).map(
    (key) => ` ${key}=${JSON.stringify(query.get(key))}`,
  );
  const log = (outcome: string) =>
    logger.warn(visibleText(`${who} requested ${route}${given.join('')}: ${outcome}`));
  const result = await run().catch((error: unknown) => {
    log(`failed: ${messageOf(error)}`);
    throw error;
  });
  log(result.isEnding ? 'ending' : result.done ? 'done' : 'nothing to do');
  return result;
}
