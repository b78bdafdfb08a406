// The subscribers of one live query, which is a read-only handler with a given payload. They share each evaluation.
// A result gets its position when its evaluation starts.
import { CallTimeoutError, type SwarmError } from '../../../common/errors/index.js';
import { areSameBytes } from '../../../common/payload/state-bytes.js';
import { Message } from '../message.js';
import type { HandlerEntry } from '../worker-definition.interface.js';
import { encodeItem } from './item-codec.js';
import { ReadOnlyRun, type ReadParts } from './read-only-run.js';
import { type SnapshotEncoder, Topic } from './topic.js';

export interface LiveQuery {
  readonly handler: HandlerEntry;
  readonly pattern: string;
  readonly data: Uint8Array;
}

export class LiveTopic extends Topic {
  /** True if the state may have changed since the last evaluation started. */
  private isStale = false;
  /** The last result that was sent. */
  private last: Uint8Array | undefined;
  /** True if a subscriber has started from a snapshot of its own, which may differ from `last`. */
  private hasNewSubscriber = false;
  /** The evaluation in progress, if the handler is asynchronous. */
  private running: Promise<void> | undefined;
  private hasFailed = false;

  /** @param becameStale asks the owner to call `refresh` soon */
  constructor(
    parts: ReadParts,
    closed: () => void,
    private readonly query: LiveQuery,
    private readonly becameStale: () => void,
  ) {
    super(parts, closed);
  }

  stateSettled(): void {
    this.isStale = true;
    this.becameStale();
  }

  beginSnapshot(): SnapshotEncoder {
    const { changes } = this.parts;
    return (value) => {
      this.hasNewSubscriber = true;
      // The subscriber skips every evaluation that has started by now, and one of them may be newer.
      if (changes !== this.parts.changes) this.stateSettled();
      return [this.position, encodeItem(this.parts.owner.hosted.parts, value, 'result')];
    };
  }

  /** Evaluates the query if the state may have changed. */
  refresh(now: number): void {
    if (!this.isStale || this.running || this.isClosed || this.hasFailed) return;
    this.isStale = false;
    this.running = this.evaluate(now)?.then(() => {
      this.running = undefined;
      if (this.isStale) this.becameStale();
    });
  }

  override async flush(): Promise<void> {
    await this.running;
    this.refresh(this.parts.owner.hosted.parts.runtime.now());
    await this.running;
  }

  private evaluate(now: number): Promise<void> | undefined {
    const { name, hosted } = this.parts.owner;
    const { runtime, services } = hosted.parts;
    const { handler, pattern, data } = this.query;
    const { callTimeoutMs: timeoutMs } = services;
    const position = ++this.position;
    const mustSend = this.hasNewSubscriber;
    this.hasNewSubscriber = false;
    const message = Message.call(
      { name, pattern, body: { bytes: data }, envelope: undefined, from: services.node },
      { hops: 0, deadline: now + timeoutMs, timeoutMs, replyTo: undefined },
    );
    message.isEvaluation = true;
    const running = new ReadOnlyRun(this.parts, message).run(handler, now, (error, value) =>
      error ? this.fail(error) : this.evaluated(position, value, mustSend),
    );
    if (!running) return undefined;
    return new Promise((resolve) => {
      const timer = runtime.after(timeoutMs, () => {
        this.fail(new CallTimeoutError(`the live query "${pattern}" of "${name}"`, timeoutMs));
        resolve();
      });
      void running.then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  private evaluated(position: number, value: unknown, mustSend: boolean): void {
    if (this.hasFailed) return;
    let body: Uint8Array;
    try {
      body = encodeItem(this.parts.owner.hosted.parts, value, 'result');
    } catch (error) {
      return this.fail(error as SwarmError);
    }
    if (!mustSend && this.last && areSameBytes(this.last, body)) return;
    this.last = body;
    this.held.dropCommitted();
    this.hold(position, body);
    this.held.commit();
  }

  protected override fail(error: SwarmError): void {
    this.hasFailed = true;
    super.fail(error);
  }
}
