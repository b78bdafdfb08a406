// The subscribers of one `@SwarmFeed()` property. An event gets its position when `next()` is called, and a
// snapshot gets its position when the handler's method returns.
import { type SwarmError, SwarmConfigurationError } from '../../../common/errors/index.js';
import { areSameBytes } from '../../../common/payload/state-bytes.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import type { MessageContext } from '../handlers/message-context.js';
import { NotHandledError } from '../api/not-handled.error.js';
import { encodeItem } from './item-codec.js';
import type { ReadParts } from './read-only-run.js';
import { type SnapshotEncoder, Topic } from './topic.js';
import type { Audience } from '../../../protocol/audience.js';

export class FeedTopic extends Topic {
  /** True once an event couldn't be serialized. Later events would leave a gap, so they aren't sent. */
  private hasFailed = false;

  constructor(
    parts: ReadParts,
    closed: () => void,
    private readonly property: string,
    private readonly isImmediate: boolean,
    private readonly audience?: Audience,
  ) {
    super(parts, closed);
  }

  emit(value: unknown): void {
    if (this.hasFailed) return;
    const { name, hosted } = this.parts.owner;
    try {
      this.hold(++this.position, encodeItem(hosted.parts, value, this.property, this.audience));
    } catch (error) {
      // Throwing from a Subject's subscriber would crash the process.
      hosted.parts.handlerFailed(hosted.definition.type, name, `${this.property}.next()`, error);
      this.hasFailed = true;
      return this.fail(error as SwarmError);
    }
    if (this.isImmediate) this.held.commit();
  }

  stateSettled(): void {
    this.held.commit();
  }

  override release(outgoing: Outgoing): void {
    if (this.isImmediate) this.parts.barrier.afterLease(outgoing);
    else super.release(outgoing);
  }

  beginSnapshot(context: MessageContext | undefined): SnapshotEncoder {
    const { name, hosted } = this.parts.owner;
    const encode = (value: unknown): Uint8Array => encodeItem(hosted.parts, value, 'snapshot', this.audience);
    const encodeOrSkip = (value: unknown): Uint8Array | undefined => {
      try {
        return encode(value);
      } catch {
        // An interceptor may yet convert the value. If it doesn't, encoding the final value throws again.
        return undefined;
      }
    };
    let { position } = this;
    let returned: { readonly value: unknown; readonly body: Uint8Array | undefined } | undefined;
    let isAsynchronous = false;
    if (context)
      context.onMethodReturned = (value, isDeferred) => {
        ({ position } = this);
        isAsynchronous ||= isDeferred;
        returned = { value, body: isDeferred ? undefined : encodeOrSkip(value) };
      };
    return (value) => {
      // A filter's reply is no snapshot, and the events must not follow a guard's refusal.
      if (context?.thrown !== undefined) throw context.failure(context.thrown);
      if (isAsynchronous)
        throw new SwarmConfigurationError(
          [
            `${hosted.definition.type}: the snapshot handler "${context?.pattern}" must be synchronous, or events could be missed; return the value itself, not a promise or a stream`,
          ],
          "can't subscribe",
        );
      // The result may refer to state that other handlers have changed while the interceptors were running.
      if (returned?.body === undefined || position === this.position) return [position, encode(value)];
      if (areSameBytes(returned.body, encode(returned.value))) return [position, encode(value)];
      if (value === returned.value) return [position, returned.body];
      const reason = `the snapshot of "${name}" changed while its interceptors were running; return a copy of the state`;
      throw new NotHandledError(hosted.parts.services.node, reason);
    };
  }
}
