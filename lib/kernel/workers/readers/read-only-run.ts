// One run of a `@ReadOnly()` handler. It stands in for the activation in the handler's scope, which is how
// `save()` and `remind()` know that they must throw.
import type { SwarmError } from '../../../common/errors/index.js';
import { areSameBytes, type StateBytes } from '../../../common/payload/state-bytes.js';
import { type ActingWorker, CallScope, scopeStorage } from '../handlers/call-scope.js';
import { isThenable } from '../../../common/runtime/thenables.js';
import type { Message } from '../mailbox/message.js';
import { MessageContext } from '../handlers/message-context.js';
import type { Effect } from '../leases/stale-activation.js';
import type { HandlerEntry } from '../api/worker-definition.interface.js';
import type { ReleaseBarrier } from './release-barrier.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { SendCast } from '../revisions/held-cast.js';
import type { InstanceContext, WorkerInstance } from '../handlers/worker-instance.js';

/** What all readers of one activation share. */
export interface ReadParts {
  readonly owner: OwningActivation;
  readonly barrier: ReleaseBarrier;
  /** A counter that increases whenever other code than a read-only handler may have changed the state. */
  readonly changes: number;
}

export type ReadOutcome = (error: SwarmError | undefined, value: unknown) => void;

export class ReadOnlyRun implements ActingWorker {
  readonly name: string;
  readonly messageContext: MessageContext;
  private readonly scope: CallScope;
  /** The state before the run, and `ReadParts.changes` at that time. Only set in debug mode and in tests. */
  private before: { readonly state: StateBytes | undefined; readonly changes: number } | undefined;
  private startedAt = 0;

  constructor(
    private readonly parts: ReadParts,
    private readonly message: Message,
  ) {
    this.name = parts.owner.name;
    this.messageContext = new MessageContext(message, parts.owner);
    this.scope = new CallScope(message.chain, this);
    message.stream?.handlerStarts(this.scope);
  }

  /** @throws TypeError if the running code is one of this activation's read-only handlers */
  static assertWritable(owner: OwningActivation, method: string): void {
    const scope = scopeStorage.getStore();
    const run = scope?.isRunning ? scope.actor : undefined;
    if (!(run instanceof ReadOnlyRun) || run.parts.owner !== owner) return;
    const where = `"${run.message.pattern}" of ${owner.hosted.definition.type}`;
    throw new TypeError(
      `${method}() can't be called in the @ReadOnly() handler ${where}; remove the decorator`,
    );
  }

  get isReadOnly(): boolean {
    return true;
  }

  get current(): WorkerInstance {
    return this.parts.owner.current;
  }

  get context(): InstanceContext {
    return this.parts.owner.context;
  }

  assertMayAct(effect: Effect, isDying: boolean): void {
    this.parts.owner.assertMayAct(effect, isDying);
  }

  /** A cast doesn't wait for the handler that this run overlaps, which could take much longer. */
  sendWhenSaved(send: SendCast, _isDying: boolean, to?: string): void {
    const { owner } = this.parts;
    const { durable } = owner;
    if (this.scope.isRunning && durable) durable.sendWhenSaved(send, true);
    else owner.sendWhenSaved(send, false, to);
  }

  /**
   * Runs the handler and reports its outcome. Returns a promise, which never rejects, if the handler is
   * asynchronous.
   *
   * @param now the monotonic time when the lease was checked
   */
  run(handler: HandlerEntry, now: number, done: ReadOutcome): Promise<void> | void {
    const { owner, changes } = this.parts;
    const { definition, parts } = owner.hosted;
    const { body } = this.message;
    this.startedAt = now;
    if (parts.checksState && !owner.runsHandler) this.before = { state: this.encodedState(), changes };
    let result: unknown;
    try {
      parts.observer?.dispatching(owner.name, definition.type, owner.fence, now);
      const payload = 'bytes' in body ? parts.codec.decode(body.bytes) : body.value;
      result = this.messageContext.run(this.scope, handler.invoke, owner.current.object!, payload);
    } catch (error) {
      return this.threw(error, done);
    }
    if (!isThenable(result)) return this.returned(result, done);
    return Promise.resolve(result).then(
      (value) => this.returned(value, done),
      (error: unknown) => this.threw(error, done),
    );
  }

  private returned(value: unknown, done: ReadOutcome): void {
    if (this.hasChangedState()) {
      const where = `"${this.message.pattern}" of ${this.parts.owner.hosted.definition.type}`;
      const text = `the @ReadOnly() handler ${where} changed the state; remove the decorator, or change only fields without @SwarmState()`;
      return this.threw(new TypeError(text), done);
    }
    this.finish(undefined);
    return done(undefined, value);
  }

  private threw(error: unknown, done: ReadOutcome): void {
    const failure = this.messageContext.failure(error);
    this.finish(failure);
    done(failure, undefined);
  }

  private finish(failure: SwarmError | undefined): void {
    const { definition, parts } = this.parts.owner.hosted;
    this.scope.end();
    this.messageContext.finish();
    parts.observer?.handlerEnded?.(definition.type, this.message, this.startedAt, failure);
  }

  private hasChangedState(): boolean {
    const { owner, changes } = this.parts;
    const { before } = this;
    if (before?.state === undefined || before.changes !== changes || owner.runsHandler || owner.isEnded)
      return false;
    const state = this.encodedState();
    return state === undefined || !areSameBytes(before.state, state);
  }

  private encodedState(): StateBytes | undefined {
    try {
      return this.parts.owner.fields?.encodeFields();
    } catch {
      // The next save reports the error.
      return undefined;
    }
  }
}
