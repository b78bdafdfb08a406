// What is left of a handler after its rollback: the other branches of a `Promise.all()`, and its timers. That code can't be
// stopped, and an error could end the process, because nothing may await it. So it continues on copies of the state, and
// what a rollback would have undone is discarded with a warning.
//
// An async context also reaches other code, through queues, emitters, and cached promises. So if later work may depend on
// what was discarded, the worker restarts, and its running handler fails instead of acknowledging a lost change.
import { executionAsyncResource } from 'node:async_hooks';
import { NodeUnavailableError } from '../../../common/errors/index.js';
import { watchResumption } from '../../../common/runtime/watch-resumption.js';
import { holdsPromise } from '../fields/discarded-objects.js';
import { CallScope, type Rollback, scopeStorage } from '../handlers/call-scope.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { catchUnhandled } from '../handlers/branch-guard.js';

export class RolledBackHandler implements Rollback {
  readonly copies = new Map<object, unknown>();
  /** Monotonic time of the first discarded use. */
  private since: number | undefined;
  private isWatching = false;

  /** @param cause a clause for the log, such as `the reminder "renew" failed` */
  constructor(
    readonly owner: OwningActivation,
    private readonly cause: string,
  ) {}

  get reason(): string {
    return `"${this.owner.name}" was rolled back, because ${this.cause}`;
  }

  includesRunningCode(): boolean {
    // A socket keeps the context of the handler that opened it, while a pool runs the callbacks of later handlers on it.
    if (!('readStart' in (executionAsyncResource() ?? {}))) return true;
    const scope = new CallScope([], this.owner);
    scope.end();
    scopeStorage.enterWith(scope);
    return false;
  }

  discard(what: string): void {
    const { hosted, liveInstance, runsHandler } = this.owner;
    const { logger, runtime, rollbackWarnings } = hosted.parts;
    const { type } = hosted.definition;
    if (rollbackWarnings.allows(`${type}\n\n${what}`, runtime.now()))
      logger.warn(
        `${type} ${this.reason}, so that code's later use of ${what} has no effect. Wait for all branches with Promise.allSettled(), start timers and listeners in onWorkerStart, and wrap debounced callbacks in AsyncResource.bind() there`,
      );
    const isFirst = this.since === undefined;
    this.since ??= runtime.now();
    if (!liveInstance) return;
    if (this.isLasting || (isFirst && holdsPromise(liveInstance, hosted.definition.fields ?? [])))
      this.restartWorker();
    else if (runsHandler && !this.isWatching) this.watchHandlers();
  }

  get isBackground(): boolean {
    return (
      this.isLasting || Boolean((executionAsyncResource() as { _repeat?: unknown } | undefined)?._repeat)
    );
  }

  /** True if the code keeps acting, as an interval or a subscription does. */
  private get isLasting(): boolean {
    const { runtime, services } = this.owner.hosted.parts;
    return runtime.now() - (this.since ?? Infinity) > services.callTimeoutMs;
  }

  /** Finds out whether a running handler awaits this code, which may then be its own callback. */
  private watchHandlers(): void {
    const { owner } = this;
    const { runtime, services } = owner.hosted.parts;
    const stop = watchResumption({
      isCause: () => scopeStorage.getStore()?.rollback === this,
      mayHaveResumed: () => {
        const scope = scopeStorage.getStore();
        if (scope?.isRunning && scope.worker === owner.name && !scope.actor.isReadOnly) this.restartWorker();
      },
    });
    if (!stop) return this.restartWorker();
    this.isWatching = true;
    runtime.after(services.callTimeoutMs, stop);
  }

  private restartWorker(): void {
    const { name, hosted, fields } = this.owner;
    fields?.replaceInstance(
      `${hosted.definition.type} "${name}" may depend on code that was rolled back, because ${this.cause}`,
    );
  }

  refuseSave(): Error {
    const { name, hosted } = this.owner;
    const { parts, definition } = hosted;
    this.discard('save()');
    const refusal = new NodeUnavailableError(parts.services.node, `the state was not saved: ${this.reason}`);
    catchUnhandled(parts, refusal, (error) => parts.handlerFailed(definition.type, name, 'save()', error));
    return refusal;
  }
}
