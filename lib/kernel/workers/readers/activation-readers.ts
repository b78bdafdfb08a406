// Everything that reads from an activation other than an ordinary call: read-only calls, streams, live queries,
// and feeds. Most workers use none of these, so an activation creates this object on first use.
import { NodeUnavailableError, type SwarmError } from '../../../common/errors/index.js';
import type { StreamEnd } from '../../../protocol/frame.js';
import { scopeStorage } from '../handlers/call-scope.js';
import type { Message } from '../mailbox/message.js';
import { NotHandledError } from '../api/not-handled.error.js';
import { OutgoingStream } from './outgoing-stream.js';
import { ReadMailbox, type ReadMailboxParts } from './read-mailbox.js';
import { ReleaseBarrier } from './release-barrier.js';
import { Topics } from './topics.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

export class ActivationReaders implements ReadMailboxParts {
  readonly barrier: ReleaseBarrier;
  readonly topics: Topics;
  readonly reads: ReadMailbox;
  changes = 0;
  rollbacks = 0;
  /** The error that the worker passed to `fail()`, if any. */
  failure: SwarmError | undefined;
  private readonly streams = new Set<OutgoingStream>();

  constructor(readonly owner: OwningActivation) {
    this.barrier = new ReleaseBarrier(owner);
    this.topics = new Topics(this, () => this.stateSettled());
    this.reads = new ReadMailbox(this);
  }

  /** True if a subscription, a stream, a member, or a read-only message keeps the worker awake. */
  get isActive(): boolean {
    const { mailbox } = this.reads;
    if (this.topics.presence?.members.byId.size) return true;
    return this.topics.size > 0 || this.streams.size > 0 || mailbox.isBusy || mailbox.size > 0;
  }

  /** True if a read-only handler is streaming. Unlike a call, it can't run again after a rollback. */
  get isReading(): boolean {
    for (const { scope } of this.streams) if (scope?.isRunning && scope.actor.isReadOnly) return true;
    return false;
  }

  openStream(request: Message, channelId: number): Message | undefined {
    const { owner, barrier, streams } = this;
    const { services, mayStream } = owner.hosted.parts;
    try {
      if (!mayStream()) throw new NotHandledError(services.node, 'the node is shutting down');
      const channel = services.openChannel(request.from, channelId, owner.name);
      const stream = new OutgoingStream(owner, barrier, channel, request, (ended) => streams.delete(ended));
      streams.add(stream);
      request.reply(undefined, { value: services.node });
      return stream.message;
    } catch (error) {
      request.reply(error as SwarmError);
      return undefined;
    }
  }

  /** Returns true if the handler of the mailbox's next message may start, or false if live queries go first. */
  admitsHandler(now: number, { pattern }: Message): boolean {
    return this.topics.queries.admitsHandler(now, !this.owner.hosted.isSynchronous.get(pattern));
  }

  /** Called for each `save()` that takes effect immediately. If it returns a promise, the `save()` must wait for it. */
  saved(): Promise<void> | undefined {
    this.stateSettled();
    return this.topics.saved();
  }

  /** Called when a handler has finished or has called `save()`. */
  stateSettled(): void {
    this.changes++;
    this.topics.commit();
  }

  /** Called when the state has changed in a way that no event describes: a rollback, or a handoff hook. */
  stateReplaced(): void {
    this.changes++;
    this.rollbacks++;
    this.topics.end('interrupted');
    this.topics.presence?.turns.stateReplaced();
  }

  /** Resumes work that was waiting for startup, a lease, a save, or the end of a pause. */
  wake(): void {
    this.barrier.wake();
    this.reads.mailbox.schedule();
    this.topics.wake();
  }

  /** Makes streaming handlers return, so that a draining node can save and move their workers. */
  interruptStreams(): void {
    for (const stream of this.runningStreams())
      stream.interrupt(this.interruption('its node is shutting down'));
  }

  /**
   * Called when the activation stops. Returns the messages to pass on to the next activation.
   *
   * @param isFinal true if the registration ends too, and no other activation can contradict the last state
   */
  end(endsRegistration: boolean, isFinal: boolean): Message[] {
    const { endReason } = this.owner;
    const waiting = this.reads.end(endsRegistration);
    this.barrier.end(isFinal);
    this.topics.presence?.close();
    // A streaming handler that ends its own worker may still finish its stream.
    const isOwnEnding = endsRegistration && (endReason === 'stopped' || endReason === 'unregistered');
    const stopper = isOwnEnding ? scopeStorage.getStore() : undefined;
    for (const stream of this.runningStreams())
      if (stream.scope !== stopper)
        stream.abandon(this.interruption(`it stopped on this node (${endReason})`));
    if (!endsRegistration)
      this.close(endReason === 'conflict' ? 'yielded' : this.failure ? 'restarting' : 'interrupted');
    else if (this.topics.size === 0) this.topics.close();
    return waiting;
  }

  /** Ends the streams and subscriptions of a discarded instance. The subscribers return for a new snapshot. */
  instanceStopped(why: string): void {
    for (const stream of this.runningStreams()) stream.abandon(this.interruption(why));
    this.stateReplaced();
    this.topics.close();
  }

  /** Ends all streams and subscriptions of a worker whose ending is saved, while its activation continues. */
  async retire(): Promise<void> {
    this.topics.presence?.close();
    for (const stream of this.runningStreams()) stream.abandon(this.interruption('it has stopped'));
    await this.flush();
    this.finish(false);
  }

  /** Releases the last events and results of a registration that is ending. Call it after the last handler has finished. */
  async flush(): Promise<void> {
    await this.topics.flush();
    this.topics.close();
  }

  /**
   * Ends the subscriptions after `flush`.
   *
   * @param isReplaced true if the registration continues after all, with another activation
   */
  finish(isReplaced: boolean): void {
    if (isReplaced) return this.close('interrupted');
    const { name, endReason, hosted } = this.owner;
    if (endReason === 'failed')
      this.failure ??= new NodeUnavailableError(
        hosted.parts.services.node,
        `"${name}" failed and won't restart`,
      );
    return this.topics.queries.results.whenEmpty(() =>
      this.close(endReason === 'failed' ? 'failed' : 'completed'),
    );
  }

  private close(end: StreamEnd): void {
    this.topics.close();
    this.topics.end(end, end === 'failed' || end === 'restarting' ? this.failure : undefined);
  }

  private runningStreams(): OutgoingStream[] {
    return [...this.streams].filter(({ scope }) => scope?.isRunning);
  }

  private interruption(why: string): SwarmError {
    const { name, hosted } = this.owner;
    return new NodeUnavailableError(
      hosted.parts.services.node,
      `the stream from "${name}" was interrupted, because ${why}`,
    );
  }
}
