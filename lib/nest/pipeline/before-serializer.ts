import { isObservable, map } from 'rxjs';
import { hasToJson, replaceObjects } from '../../common/payload/hidden/replace-objects.js';
import { isThenable } from '../../common/runtime/thenables.js';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';

/** Converts the instances in a user's result that have a `toJSON()`, which `ClassSerializerInterceptor` would ignore. */
export function beforeSerializer(result: unknown, context: MessageContext): unknown {
  const convert = (value: unknown): unknown => beforeSerializer(value, context);
  if (isObservable(result)) return result.pipe(map(convert));
  if (isThenable(result)) return Promise.resolve(result).then(convert);
  return replaceObjects(result, (value, inside) =>
    hasToJson(value) ? context.publicCopyOf(value) : inside(),
  );
}
