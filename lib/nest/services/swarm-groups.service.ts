import { Injectable } from '@nestjs/common';
import { logIfUnawaited } from '../../common/runtime/log-if-unawaited.js';
import { assertMayAct, whyUnsent } from '../../kernel/workers/handlers/call-scope.js';
import { assertGroupName, assertName } from '../../kernel/workers/api/name-rules.js';
import type { GroupRef, MemberOutcome } from './group-ref.interface.js';
import { KernelHolder } from './kernel-holder.js';
import type { CallOptions } from './message-types.js';
import { messageToGroup, nameOfTarget, outgoingCall, propagatorOf } from './send-message.js';
import { WorkerRefs } from './worker-ref.js';
import type { OwnRef, WorkerRef } from './worker-ref.interface.js';

/**
 * Manages groups of workers and sends messages to all members of a group. A group exists as long as it has
 * members. Membership survives moves and restarts, and ends when the worker is unregistered. Messages wait for a member
 * that is starting or moving, and members don't sleep.
 *
 * Every method except `publish` can also throw the common errors listed on `SwarmRegistry`. Modeled on
 * `join/2`, `publish/2`, and `multi_call/2` in Elixir's swarm.
 */
@Injectable()
export class SwarmGroups {
  constructor(
    private readonly holder: KernelHolder,
    private readonly refs: WorkerRefs,
  ) {}

  /**
   * Returns a ref to a group, for which TypeScript checks patterns, payloads, and replies. It works before the node has
   * started, so you can keep it in a field.
   *
   * @param _members the members' class, or their base class. It only provides the types, so members of other classes get
   * the messages too.
   */
  ref<W>(group: string, _members: abstract new (...args: never[]) => W): GroupRef<W> {
    assertGroupName(group);
    const ref: GroupRef = {
      members: () => this.members(group),
      publish: (pattern, data) => this.publish(group, pattern, data),
      multiCall: (pattern, data, options) => this.multiCall(group, pattern, data, options),
      multiCallSettled: (pattern, data, options) => this.multiCallSettled(group, pattern, data, options),
    };
    return ref as GroupRef<W>;
  }

  /**
   * Adds a worker to a group, unless it's already a member. Once the promise resolves, the change is saved
   * or replicated, and a `publish` from any responsive node reaches the worker.
   *
   * @throws WorkerNotFoundError if the worker isn't registered, or the ref's local object has been replaced
   * @throws NoNodeAvailableError if the worker's node is down and no other node can host it
   * @throws NodeUnavailableError if the calling worker has stopped or lost its lease
   * @throws OperationTimeoutError after the module's `registerTimeoutMs`; the worker may have joined anyway
   */
  join(group: string, member: string | WorkerRef | OwnRef): Promise<void> {
    return this.change('join', group, member);
  }

  /**
   * Removes a worker from a group. Does nothing if it isn't a member, or if the ref's local object has been replaced.
   *
   * @throws WorkerNotFoundError if the worker isn't registered
   * @throws NoNodeAvailableError if the worker's node is down and no other node can host it
   * @throws NodeUnavailableError if the calling worker has stopped or lost its lease
   * @throws OperationTimeoutError after the module's `registerTimeoutMs`; the worker may have left anyway
   */
  leave(group: string, member: string | WorkerRef | OwnRef): Promise<void> {
    return this.change('leave', group, member);
  }

  /**
   * Returns the members that this node knows, including those that are starting or moving, in no particular order.
   * In a handler, it leaves out new and waking members until they have started, because their starts may be waiting for that handler.
   * In `onWorkerStart` and the handlers that it calls, it leaves out all that aren't running.
   */
  members(group: string): WorkerRef[] {
    const { kernel } = this.holder;
    assertGroupName(group);
    return kernel.members(group).map((row) => this.refs.of(row));
  }

  /** Returns the names of all groups that have at least one member. */
  groups(): string[] {
    return this.holder.kernel.groups();
  }

  /**
   * Sends a message to every member of a group without waiting for replies. It can target `@MessagePattern`
   * and `@EventPattern` handlers. The message is sent once per node, which delivers it to its local members.
   * As with `WorkerRef.cast`, a lost message causes a `message-dropped` event instead of an error.
   *
   * @returns the number of members that this node knows. One that has just started may find more, which get it too.
   * @throws InvalidNameError, PayloadTooLargeError, or UnserializableError if the message is invalid
   * @throws NotStartedError if the node hasn't started
   */
  publish(group: string, pattern: string, data?: unknown): number {
    assertGroupName(group);
    assertName('the pattern', pattern);
    if (this.holder.early?.mustWait) {
      this.holder.early.send((copy) => this.publish(group, pattern, copy), data);
      return 0;
    }
    const { kernel } = this.holder;
    const propagator = propagatorOf(this.holder);
    if (!propagator) return kernel.publish(group, pattern, data, whyUnsent());
    return propagator.send(messageToGroup('publish', group, pattern), (envelope) =>
      kernel.publish(group, pattern, data, whyUnsent(), envelope),
    );
  }

  /**
   * Calls every member of a group and returns the replies that arrive in time. Failures and `undefined`
   * replies are omitted. To see each member's result, use `multiCallSettled`.
   *
   * @param options `timeoutMs` defaults to the module's `callTimeoutMs`
   * @throws PayloadTooLargeError or UnserializableError if the payload can't be sent
   * @throws CallTimeoutError if this node can't find all members in time, after its start or a long pause
   */
  async multiCall<R = unknown>(
    group: string,
    pattern: string,
    data?: unknown,
    options?: CallOptions,
  ): Promise<R[]> {
    const outcomes = await this.multiCallSettled<R>(group, pattern, data, options);
    const replies: R[] = [];
    for (const { value } of outcomes) if (value !== undefined) replies.push(value);
    return replies;
  }

  /**
   * Calls every member of a group and returns each member's reply or error. Like `Promise.allSettled`, it
   * doesn't reject if a member fails.
   *
   * @param options `timeoutMs` defaults to the module's `callTimeoutMs`
   * @throws PayloadTooLargeError or UnserializableError if the payload can't be sent
   * @throws CallTimeoutError if this node can't find all members in time, after its start or a long pause
   */
  multiCallSettled<R = unknown>(
    group: string,
    pattern: string,
    data?: unknown,
    options?: CallOptions,
  ): Promise<Array<MemberOutcome<R>>> {
    return this.holder.run(async (kernel, payload) => {
      assertGroupName(group);
      const propagator = propagatorOf(this.holder);
      const call = outgoingCall(pattern, payload, options);
      this.holder.optionWarnings.check('multiCall', pattern, data, options);
      if (call.idempotencyKey !== undefined)
        throw new TypeError(
          `a call to the group "${group}" can't have an idempotencyKey; call each member instead`,
        );
      const outcomes = await (propagator
        ? propagator.send(messageToGroup('multiCall', group, pattern), (envelope) =>
            kernel.multiCall(group, { ...call, envelope }),
          )
        : kernel.multiCall(group, call));
      return outcomes.map((outcome) => {
        const member = this.refs.of(outcome.row);
        return 'error' in outcome ? { member, error: outcome.error } : { member, value: outcome.value as R };
      });
    }, data);
  }

  private change(how: 'join' | 'leave', group: string, member: string | WorkerRef | OwnRef): Promise<void> {
    const changed = this.holder.run(async (kernel) => {
      assertMayAct('change');
      assertGroupName(group);
      await kernel[`${how}Group`](group, nameOfTarget(member), this.refs.registrationOf(member));
    });
    return logIfUnawaited(`SwarmGroups.${how}()`, this.holder.logger, changed);
  }
}
