// The subscribers of one live query, which is a read-only handler with a given payload. They share each evaluation.
// A result gets its position when its evaluation starts.
import { CallTimeoutError, type SwarmError } from '../../../common/errors/index.js';
import { areSameBytes, unpooled } from '../../../common/payload/state-bytes.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import { Message } from '../mailbox/message.js';
import type { HandlerEntry } from '../api/worker-definition.interface.js';
import type { Channel } from '../handlers/channel.interface.js';
import { encodeItem } from './item-codec.js';
import { ReadOnlyRun, type ReadParts } from './read-only-run.js';
import { type SnapshotEncoder, Topic } from './topic.js';
import { type Audience, AUDIENCE_ENVELOPES } from '../../../protocol/audience.js';

export interface LiveQuery {
  readonly handler: HandlerEntry;
  readonly pattern: string;
  readonly data: Uint8Array;
  readonly audience: Audience | undefined;
}

/** What a `LiveTopic` needs from `LiveQueries`. */
export interface LiveTopicOwner {
  readonly results: { add(result: Outgoing): void };
  /** Asks for a call to `evaluate`. */
  becameStale(topic: LiveTopic): void;
  /**
   * Returns `undefined` if a handler is in the middle of its changes. Otherwise, returns a function that tells
   * whether everything that has been read since then comes from the same state.
   */
  beginRead(): (() => boolean) | undefined;
}

export class LiveTopic extends Topic {
  /** True if the last attempt to read was discarded, because it overlapped a handler. */
  wasOverlapped = false;
  /** True if the state may have changed since the last evaluation started. */
  private isStale = false;
  /** The last result that was sent. */
  private last: Uint8Array | undefined;
  /** True if a subscriber has started from a snapshot of its own, which may differ from `last`. */
  private hasNewSubscriber = false;
  /** The snapshot requests that the next result will answer. */
  private postponed: Array<readonly [channel: Channel, snapshot: number]> = [];
  /** The position of the last evaluation that had a result. */
  private evaluatedAt = 0;
  /** The tasks of `whenCurrent`, each with the evaluation that it waits for. */
  declare private followers: Array<readonly [position: number, task: () => void]> | undefined;
  private isRunning = false;
  private hasFailed = false;

  constructor(
    parts: ReadParts,
    closed: () => void,
    private readonly query: LiveQuery,
    private readonly queries: LiveTopicOwner,
  ) {
    super(parts, closed);
  }

  stateSettled(): void {
    this.isStale = true;
    if (!this.isRunning && !this.isClosed && !this.hasFailed) this.queries.becameStale(this);
  }

  beginSnapshot(): SnapshotEncoder {
    const { changes } = this.parts;
    return (value) => {
      this.hasNewSubscriber = true;
      // The subscriber skips every evaluation that has started by now, and one of them may be newer.
      if (changes !== this.parts.changes) this.stateSettled();
      return [this.position, encodeItem(this.parts.owner.hosted.parts, value, 'result', this.query.audience)];
    };
  }

  /** Uses the next result as the snapshot for a request that couldn't read between two handlers. */
  postponeSnapshot(channel: Channel, snapshot: number): void {
    this.postponed.push([channel, snapshot]);
    this.wasOverlapped = true;
    this.stateSettled();
  }

  override whenCurrent(task: () => void): void {
    const position = this.position + (this.isStale ? 1 : 0);
    if (position <= this.evaluatedAt) super.whenCurrent(task);
    else (this.followers ??= []).push([position, task]);
  }

  override channelClosed(channel: Channel): void {
    this.postponed = this.postponed.filter(([waiting]) => waiting !== channel);
    super.channelClosed(channel);
  }

  override release(outgoing: Outgoing): void {
    this.queries.results.add(outgoing);
  }

  /** Call it only between handlers. Returns a promise, which never rejects, if the handler is asynchronous. */
  evaluate(now: number): Promise<void> | undefined {
    const { name, hosted } = this.parts.owner;
    const { runtime, services } = hosted.parts;
    const { handler, pattern, data, audience } = this.query;
    const envelope = audience && AUDIENCE_ENVELOPES[audience];
    const { callTimeoutMs: timeoutMs } = services;
    const position = ++this.position;
    const mustSend = this.hasNewSubscriber;
    this.isStale = this.hasNewSubscriber = false;
    const message = Message.call(
      { name, pattern, body: { bytes: data }, envelope, from: services.node },
      { hops: 0, deadline: now + timeoutMs, timeoutMs, replyTo: undefined },
    );
    message.isEvaluation = true;
    const isConsistent = this.queries.beginRead();
    const running = new ReadOnlyRun(this.parts, message).run(handler, now, (error, value) => {
      this.wasOverlapped = !isConsistent?.();
      if (!this.wasOverlapped) return error ? this.fail(error) : this.evaluated(position, value, mustSend);
      this.hasNewSubscriber ||= mustSend;
      return this.stateSettled();
    });
    if (!running) return undefined;
    this.isRunning = true;
    return new Promise((resolve) => {
      const timer = runtime.after(timeoutMs, () => {
        this.fail(new CallTimeoutError(`the live query "${pattern}" of "${name}"`, timeoutMs));
        resolve();
      });
      void running.then(() => {
        timer.cancel();
        this.isRunning = false;
        if (this.isStale) this.stateSettled();
        resolve();
      });
    });
  }

  private evaluated(position: number, value: unknown, mustSend: boolean): void {
    if (this.hasFailed) return;
    let body: Uint8Array;
    try {
      body = encodeItem(this.parts.owner.hosted.parts, value, 'result', this.query.audience);
    } catch (error) {
      return this.fail(error as SwarmError);
    }
    for (const [channel, snapshot] of this.postponed.splice(0))
      this.release({ send: () => channel.send([snapshot, position, body]), fail: () => this.dropped() });
    if (mustSend || !this.last || !areSameBytes(this.last, body)) {
      this.last = unpooled(body);
      this.held.dropCommitted();
      this.hold(position, body);
      this.held.commit();
    }
    this.evaluatedAt = position;
    while (this.followers?.[0] && this.followers[0][0] <= position)
      super.whenCurrent(this.followers.shift()![1]);
  }

  protected override fail(error: SwarmError): void {
    this.hasFailed = true;
    super.fail(error);
  }
}
