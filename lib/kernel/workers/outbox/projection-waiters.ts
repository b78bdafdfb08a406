import { NotHandledError } from '../api/not-handled.error.js';
import type { Message } from '../mailbox/message.js';
import type { ProjectionRelay } from './projection-relay.js';
import type { RelayParts } from './relay-fields.js';

/** The `PROJECTED` calls that wait for a write. They don't occupy the mailbox. */
export class ProjectionWaiters {
  /** Maps each call to the version that it needs of each projection. */
  readonly calls = new Map<Message, readonly number[]>();

  constructor(
    private readonly parts: RelayParts,
    private readonly projections: readonly ProjectionRelay[],
  ) {}

  get delayReason(): string {
    const failing = this.projections.find(({ failure }) => failure !== undefined);
    return failing
      ? `the projection "${failing.name}" is failing: ${failing.failure}`
      : "a write hasn't finished";
  }

  add(call: Message, mustRebuild: boolean): void {
    const { owner, state } = this.parts;
    const { calls, projections } = this;
    if (calls.size >= owner.limit)
      return call.reply(owner.reportOverload({ reason: 'mailbox-limit', limit: calls.size, waitMs: 0 }));
    state.durable!.captureIfDue();
    if (mustRebuild) for (const projection of projections) projection.rebuildAbove(0);
    owner.fields!.saveSoon();
    state.durable!.captureIfDue();
    call.queuedIn = this;
    if (call.onReply(() => calls.delete(call)))
      calls.set(
        call,
        projections.map(({ position }) => position.version),
      );
    return this.release();
  }

  /** Replies to the calls whose versions are written. */
  release(): void {
    const { owner, state } = this.parts;
    for (const [call, versions] of this.calls) {
      if (this.projections.some(({ position }, index) => position.written < versions[index]!)) continue;
      this.calls.delete(call);
      state.durable!.afterFinishedHandlers({
        send: () => owner.reply(call, undefined, { value: true }),
        fail: () =>
          call.reply(new NotHandledError(owner.hosted.parts.services.node, `"${owner.name}" has stopped`)),
      });
    }
  }
}
