import { fieldDecorator, TASK_METADATA } from './worker-metadata.js';

/** Options for `@SwarmTask()`. */
export interface SwarmTaskOptions {
  /**
   * The name under which the field's tasks are saved. Set it to keep pending tasks when you rename the field.
   *
   * @default the field's name
   */
  readonly name?: string | undefined;
  /**
   * A positive integer. Raise it when you insert, remove, or rename an operation, and guard the change with
   * `task.version`. A node doesn't run a task that a higher version has started.
   *
   * @default 1
   */
  readonly version?: number | undefined;
}

/**
 * Marks a field that holds a `DurableTask`. The class must handle one message at a time, and its state must be
 * replicated or persisted, as it is by default.
 *
 * @example
 * ```ts
 * @SwarmTask() private readonly remind = new DurableTask(async (task, email: string) => {
 *   await task.sleep(24 * 60 * 60_000);
 *   await task.step('send', ({ idempotencyKey }) => this.mailer.send(email, idempotencyKey));
 * });
 * ```
 */
export function SwarmTask(options: SwarmTaskOptions = {}): PropertyDecorator {
  return fieldDecorator(TASK_METADATA, { options });
}
