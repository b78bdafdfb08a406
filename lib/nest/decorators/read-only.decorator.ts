import { READ_ONLY_METADATA } from './worker-metadata.js';

/**
 * Marks a handler that changes no state field and no reminder. It bypasses the mailbox, so it runs even while a
 * long handler is in progress, and the state isn't serialized after it. `ref.live()` and feed snapshots require it.
 *
 * The handler sees every change whose call has resolved, and may see a running handler's changes, which a failure can
 * undo. So use a plain handler for an ordinary read. It may run more than once for one call. `save()`, `remind()`, and `cancelReminder()` throw in it.
 *
 * @example
 * ```ts
 * @ReadOnly()
 * @MessagePattern()
 * getTotal() {
 *   return this.total;
 * }
 * ```
 */
export function ReadOnly(): MethodDecorator {
  return (target, key, descriptor) => {
    const method: unknown = (descriptor as PropertyDescriptor | undefined)?.value;
    if (typeof method !== 'function')
      throw new TypeError(
        `${target.constructor.name}.${String(key)}: @ReadOnly() can only be used on a method`,
      );
    Reflect.defineMetadata(READ_ONLY_METADATA, true, method);
  };
}
