import { assertOptions } from '../api/assert-options.js';
import type { StepContext } from '../api/task-context.interface.js';
import { type CallScope, scopeStorage } from '../handlers/call-scope.js';
import { OutputLog } from './output-log.js';
import { OutputPipe } from './output-pipe.js';

/**
 * A saved sequence of items, such as the chunks of an AI answer, that any node can read with `ref.follow()` while it's
 * being written. Assign it to a public field that has `@SwarmOutput()`.
 *
 * It's saved and rolled back with the worker's state, and has the limits of a `SwarmList`. Items are copied. In a task,
 * use `pipe()` in a step, and the other members in `task.update()`.
 *
 * @example
 * ```ts
 * @SwarmOutput() readonly answer = new TaskOutput<string | null>();
 * ```
 */
export class TaskOutput<T> {
  readonly #log: OutputLog = new OutputLog(this);
  /** The signals of the attempts that have piped items. */
  readonly #attempts = new WeakSet<AbortSignal>();
  /** The monotonic time and the actor of this activation's last `open()`. */
  #opened: { readonly at: number; readonly by: object | undefined } | undefined;

  /** True from `open()` until `close()`. */
  get isOpen(): boolean {
    return this.#checkedLog.isOpen;
  }

  /**
   * Deletes the previous items, and starts again with these.
   *
   * @throws TypeError if the output is still open
   */
  open(...items: T[]): void {
    const log = this.#writableLog;
    log?.open(this.#copyOf(items));
    if (log?.owner) this.#opened = { at: log.owner.now(), by: scopeStorage.getStore()?.actor };
  }

  /**
   * Appends items.
   *
   * @throws TypeError if the output isn't open
   * @throws UnserializableError or PayloadTooLargeError like `SwarmList.push()`
   */
  write(...items: T[]): void {
    this.#writableLog?.write(this.#copyOf(items));
  }

  /**
   * Appends items, and completes the followers' streams. All items stay until the next `open()`.
   *
   * @throws TypeError if the output isn't open
   */
  close(...items: T[]): void {
    this.#writableLog?.close(this.#copyOf(items));
  }

  /** Returns a mutable copy of the items since `open()`. */
  read(): T[] {
    return this.#copyOf(this.#checkedLog.batches.flatMap(({ items }) => items) as T[]);
  }

  /**
   * Appends a source's items from inside a step, and resolves once all are saved. It saves about ten times a second,
   * and stops reading at 1,000 unsaved items. It rejects if the source or a write throws, or `step.signal` is aborted.
   *
   * @param options `onRetry` is written first if an earlier attempt of the step has written anything, so that readers
   * can discard that part
   */
  async pipe(step: StepContext, source: AsyncIterable<T>, options: { readonly onRetry: T }): Promise<void> {
    const log = this.#log;
    const { owner, table } = log;
    assertOptions('pipe()', ['onRetry'], options);
    if (!Object.hasOwn(options ?? {}, 'onRetry'))
      throw new TypeError(
        `${table.place}: pipe() needs { onRetry }, the item that tells readers that the step has started over`,
      );
    if (!owner)
      throw new TypeError(
        "this TaskOutput doesn't belong to a running worker; add @SwarmOutput() to its field, and use createTestWorker() in tests",
      );
    const { idempotencyKey: key, signal } = step;
    const marker = this.#copyOf([options.onRetry]);
    const scope = scopeStorage.getStore();
    const hasPiped = (): boolean => log.batches.some((batch) => batch.step === key);
    const save = (items: unknown[]): Promise<void> =>
      step.withState(() => {
        // If the step's items are still there, the last `open()` was rolled back.
        if (scope && this.#isTakenFrom(scope) && !hasPiped())
          throw new TypeError(
            `${table.place} was opened again, so a failed or aborted task can't pipe into it`,
          );
        if (this.#attempts.has(signal)) return log.write(items);
        const isRetry = hasPiped();
        if (!isRetry && items.length === 0) return log.write(items);
        log.write(isRetry ? [...marker, ...items] : items, key);
        return void this.#attempts.add(signal);
      });
    await new OutputPipe({ after: owner.after, copy: (item) => table.copyOf(item), save }, signal).run(
      source,
    );
    // Even an attempt without items supersedes the earlier ones.
    if (!this.#attempts.has(signal)) await save([]);
  }

  /** True if a step's task is ending, and the output now belongs to other code, and perhaps to another user. */
  #isTakenFrom({ step, actor }: CallScope): boolean {
    const { at = -Infinity, by } = this.#opened ?? {};
    return step?.isAbandoned === true && at > step.startedAt && by !== actor;
  }

  get #checkedLog(): OutputLog {
    this.#log.owner?.assertAccess();
    return this.#log;
  }

  get #writableLog(): OutputLog | undefined {
    const log = this.#checkedLog;
    return log.owner?.isRevoked() ? undefined : log;
  }

  #copyOf(items: readonly T[]): T[] {
    return items.map((item) => this.#log.table.copyOf(item) as T);
  }
}
