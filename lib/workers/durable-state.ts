// Keeps the state of a worker in revisions, and holds back what could reveal a revision until it is saved, on other nodes or in a store
// (promise P9). Handlers that have changed the kept fields leave a new revision behind, one for all that end in the same turn. Their
// answers, casts and publishes wait in the outbox, in order.
import { areSameBytes, bytesOf, type KeptBytes } from '../payload/kept-bytes.js';

/** Dependencies of a durable state on its worker. */
export interface DurableStateOwner {
  /** Whether a message handler, `conflict` or `stay` runs. The fields are encoded when it ends. */
  readonly runsHandler: boolean;
  /** Monotonic time. */
  now(): number;
  /** @throws UnserializableError, PayloadTooLargeError, and what `pack` of a field throws */
  encodeFields(): KeptBytes;
  /** Sets the fields to the values of an earlier revision. */
  restoreFields(bytes: Uint8Array): void;
  /** There is a revision that has to be saved. */
  stateChanged(): void;
  /** The newest revision is saved, and nothing waits. */
  stateHeld(): void;
  /** Runs `capture` when no more handlers end in this turn. */
  afterHandlers(capture: () => void): void;
}

/** An answer, a cast or a publish of the worker, which may reveal its state. */
export interface Outgoing {
  send(): void;
  /** Called in place of `send` if the activation ends before the state is held. */
  fail(): void;
  /**
   * Called before `send` if the fields could not be encoded, and were set back.
   *
   * @param together how many messages have changed them since the last revision
   */
  notKept?(error: unknown, together: number): void;
}

/** The state of a worker, for the part of the node that saves it. */
export interface SavedStateSource {
  /** Rises with every change, over the whole life of a registration. 0 if nobody has seen the first state of the worker yet. */
  readonly revision: number;
  /** The revision with which the activation has begun. */
  readonly foundRevision: number;
  readonly bytes: KeptBytes;
  /** Whether the newest revision is held, so that nothing waits. */
  readonly isHeld: boolean;
  /** Monotonic time at which a revision was last held; `undefined` if this activation has changed nothing. */
  readonly heldAt: number | undefined;
  /** All revisions up to this one are saved. */
  held(revision: number): void;
  /** Makes a new revision even if nothing has changed, so that it replaces all copies that other nodes have. */
  renew(): void;
  /** Calls `send` when the newest revision is held, and `fail` if the activation ends before. */
  whenHeld(send: () => void, fail?: () => void): void;
}

/** Answers, casts and publishes that may leave when a revision is held. */
interface Waiting {
  readonly revision: number;
  readonly outgoing: Outgoing[];
}

export class DurableState implements SavedStateSource {
  readonly foundRevision: number;
  private heldRevision: number;
  heldAt: number | undefined;
  /** Monotonic time since which there is a revision that is not held. */
  private unheldSince = Infinity;
  private outbox: Waiting[] = [];
  private outboxCount = 0;
  /** Answers, casts and publishes that may reveal more than the newest revision, because handlers have ended since, or still run. */
  private unsettled: Outgoing[] = [];
  /** Whether handlers have ended since the fields were last encoded. */
  private isCaptureDue = false;

  /** @param isHeld false for the state of an earlier activation, which has to be saved under the fencing token of this one */
  constructor(
    private readonly owner: DurableStateOwner,
    public bytes: KeptBytes,
    public revision: number,
    isHeld: boolean,
  ) {
    this.foundRevision = revision;
    this.heldRevision = isHeld ? revision : revision - 1;
    if (!isHeld) this.unheldSince = owner.now();
  }

  /** Whether the newest revision is saved, so that nothing has to wait. */
  get isHeld(): boolean {
    return this.isRevisionHeld && !this.isCaptureDue;
  }

  /** Whether the newest revision is saved. Handlers may have changed the fields since. */
  private get isRevisionHeld(): boolean {
    return this.heldRevision === this.revision;
  }

  /** How many answers, casts and publishes wait. Those of handlers that still run do not count. */
  get waitingCount(): number {
    return this.outboxCount;
  }

  /** Whether a revision could not be saved for this many milliseconds. The worker then begins no more messages. */
  isOverdue(now: number, limitMs: number): boolean {
    return now - this.unheldSince > limitMs;
  }

  /**
   * A handler has ended, whose answer is `outgoing`. The fields are encoded once for all handlers that end in the same turn, because that
   * costs more than most handlers.
   *
   * @param atOnce encodes them now, so that only this message fails if they cannot be encoded
   */
  handlerEnded(outgoing: Outgoing, atOnce: boolean): void {
    this.unsettled.push(outgoing);
    if (!this.isCaptureDue) {
      this.isCaptureDue = true;
      this.owner.afterHandlers(() => this.turnEnded());
    }
    if (atOnce) this.captureIfDue();
  }

  private turnEnded(): void {
    this.captureIfDue();
    if (this.isHeld) this.owner.stateHeld();
  }

  /** Encodes the fields if handlers have ended since the last time. */
  captureIfDue(): void {
    if (!this.isCaptureDue) return;
    try {
      this.capture();
    } catch {
      // Each message whose handler has ended reports the error.
    }
  }

  /**
   * Makes a new revision if the fields have changed. If they cannot be encoded, they are set back to the last revision.
   *
   * @param isShown whether others will see the fields. The first ones are a revision then, too: the next activation may have other first
   * values, such as a random id.
   * @throws as `encodeFields`
   */
  capture(isShown = this.unsettled.length > 0): void {
    this.isCaptureDue = false;
    try {
      const bytes = this.owner.encodeFields();
      if (!areSameBytes(this.bytes, bytes) || (isShown && this.revision === 0)) {
        this.bytes = bytes;
        this.addRevision();
      }
    } catch (error) {
      this.owner.restoreFields(bytesOf(this.bytes));
      const ended = this.unsettled.filter((outgoing) => outgoing.notKept);
      for (const outgoing of ended) outgoing.notKept?.(error, ended.length);
      throw error;
    } finally {
      this.settle();
    }
  }

  renew(): void {
    this.addRevision();
  }

  held(revision: number): void {
    if (revision <= this.heldRevision) return;
    this.heldRevision = revision;
    this.heldAt = this.owner.now();
    // The time is that of the oldest revision that is not held, or later.
    this.unheldSince = this.isRevisionHeld ? Infinity : this.heldAt;
    for (let first = this.outbox[0]; first && first.revision <= revision; first = this.outbox[0]) {
      this.outbox.shift();
      this.outboxCount -= first.outgoing.length;
      for (const outgoing of first.outgoing) outgoing.send();
    }
    if (this.isHeld) this.owner.stateHeld();
  }

  whenHeld(send: () => void, fail = send): void {
    if (this.isCaptureDue) this.unsettled.push({ send, fail });
    else this.holdBack([{ send, fail }]);
  }

  /** Sends a cast or a publish of the worker when the state that it may reveal is held. */
  sendWhenHeld(send: () => void): void {
    if (this.owner.runsHandler) this.unsettled.push({ send, fail: send });
    else this.whenHeld(send);
  }

  /** The activation has ended. `endsRegistration`: so that no later activation can contradict what is sent now. */
  close(endsRegistration: boolean): void {
    const { outbox } = this;
    this.outbox = [];
    this.outboxCount = 0;
    this.heldRevision = this.revision;
    for (const { outgoing } of outbox)
      for (const one of outgoing) {
        if (endsRegistration) one.send();
        else one.fail();
      }
    this.settle();
  }

  private addRevision(): void {
    if (this.isRevisionHeld) this.unheldSince = this.owner.now();
    this.revision++;
    this.owner.stateChanged();
  }

  private settle(): void {
    const { unsettled } = this;
    if (unsettled.length === 0) return;
    this.unsettled = [];
    this.holdBack(unsettled);
  }

  /** Sends answers, casts and publishes when the newest revision is held. */
  private holdBack(outgoing: Outgoing[]): void {
    if (this.isHeld) {
      for (const one of outgoing) one.send();
      return;
    }
    this.outbox.push({ revision: this.revision, outgoing });
    this.outboxCount += outgoing.length;
  }
}
