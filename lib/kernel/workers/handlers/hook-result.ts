import { isObservable } from 'rxjs';
import { isThenable, started } from '../../../common/runtime/thenables.js';
import type { HostedType } from './hosted-type.js';

/**
 * Passes on a hook's result, and warns if it is or resolves to an Observable. Subscribing would repeat a request that the
 * hook has sent itself, and an endless Observable would block the worker.
 */
export function checkedHookResult<T>(
  { definition: { type }, parts }: HostedType,
  hook: string,
  returned: T,
): T {
  const check = (value: unknown): void => {
    if (!isObservable(value)) return;
    const method = hook.startsWith('on') ? hook : `@OnHandoff('${hook}')`;
    parts.warnOnce(
      `${type}\n${method}`,
      `${type}: ${method} returned an Observable that the swarm doesn't subscribe to, so its work may not have run; wrap it in lastValueFrom(), or return nothing`,
    );
  };
  const result = started(returned);
  // The hook's caller handles a rejection.
  if (isThenable(result)) result.then(check, () => undefined);
  else check(result);
  return result;
}
