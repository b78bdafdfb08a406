// This node's members of one worker. It sends their changes in one call at a time, so a newer position replaces one
// that is still waiting, and repeats each call until the worker has accepted it.
import {
  MailboxFullError,
  PayloadTooLargeError,
  SwarmConfigurationError,
} from '../../common/errors/index.js';
import { copyMemberValue } from '../../common/payload/member-value.js';
import { MAX_MEMBERS } from '../../common/presence/presence-limits.js';
import { emptyAsyncContext } from '../../common/runtime/node-async-context.js';
import { promiseWithResolvers } from '../../common/runtime/promise-with-resolvers.js';
import type { Timer } from '../../common/runtime/runtime.interface.js';
import {
  type ChangesOutcome,
  type DataFailure,
  type GraceQuota,
  type MemberChange,
  type MemberChanges,
  PRESENCE,
  type ReplacedSeat,
} from '../../protocol/presence.js';
import type { Participant, PresenceParts } from './presence-parts.js';
import type { Seat } from '../../common/presence/seat.interface.js';

const MAX_CHANGES_PER_CALL = 256;
const RETRY_MS = 250;

/** Lets a member keep its ID when it enters again, on any node. */
export interface SeatIdentity {
  readonly id: string;
  /** A seat replaces those with the same ID, unless they have a higher epoch. */
  readonly epoch: number;
  readonly quota?: GraceQuota;
  /** Called when the worker has been found, before any watcher sees the member. It may be called again. */
  readonly reached?: () => void;
}

export interface DroppableSeat extends Seat {
  /** Reports a lost connection. The member leaves after the grace period, unless its ID enters again. */
  drop(this: void): void;
}

/** What a seat starts with. The values are copies. */
export interface NewSeat extends SeatIdentity, Pick<Participant, 'starter'> {
  /** How to copy the class instances in updates. */
  readonly instances: 'flatten' | 'public';
  readonly user: unknown;
  readonly data: unknown;
}

export interface SeatsOwner {
  closeIfUnused(): void;
  /** Ends all seats and watchers. */
  error(error: Error): void;
}

interface HeldSeat extends NewSeat, Participant {
  data: unknown;
  hasStarted: boolean;
  /** Resolves the seat's `ended`. */
  resolve(error: Error | undefined): void;
  /** The next change to send. */
  next: MemberChange[0];
  /** True if the worker may know the seat. */
  wasSent: boolean;
  /** The last data that `parse` has accepted. */
  valid: { readonly data: unknown } | undefined;
}

export class Seats {
  /** The seats by ID, including those that have left, until the worker knows that. */
  private readonly held = new Map<string, HeldSeat>();
  private readonly unsent = new Set<HeldSeat>();
  /** The session of the latest snapshot. It's an object, so that a call can tell whether another has arrived. */
  private session: { readonly id: string; isSending: boolean } | undefined;
  private retryTimer: Timer | undefined;

  constructor(
    private readonly parts: PresenceParts,
    private readonly name: string,
    private readonly owner: SeatsOwner,
  ) {}

  get all(): Participant[] {
    return [...this.held.values()];
  }

  get size(): number {
    return this.held.size;
  }

  get isSending(): boolean {
    return this.session?.isSending === true;
  }

  add(given: NewSeat): DroppableSeat {
    const { promise: ended, resolve } = promiseWithResolvers<Error | undefined>();
    const earlier = this.held.get(given.id);
    const seat: HeldSeat = {
      ...given,
      hasStarted: false,
      resolve,
      next: 'enter',
      wasSent: earlier?.wasSent === true,
      valid: undefined,
      end: (error) => {
        resolve(error);
        this.forget(seat);
      },
    };
    if (earlier && earlier.epoch > seat.epoch) resolve(undefined);
    else if (!earlier && this.held.size >= MAX_MEMBERS) resolve(this.fullError());
    else {
      this.held.set(seat.id, seat);
      earlier?.end(undefined);
      this.queue(seat);
    }
    return {
      id: seat.id,
      ended,
      update: (data) => this.update(seat, data),
      leave: () => this.exit(seat, 'leave'),
      drop: () => this.exit(seat, 'drop'),
    };
  }

  /** Repeats all seats. A call to the previous activation may never return, so this doesn't wait for it. */
  sessionStarted(id: string): void {
    this.sessionEnded();
    this.session = { id, isSending: false };
    for (const seat of this.held.values()) {
      if (seat.next === 'update') seat.next = 'enter';
      this.queue(seat);
    }
  }

  sessionEnded(): void {
    this.retryTimer?.cancel();
    this.session = undefined;
  }

  seatReplaced([session, id, epoch]: ReplacedSeat): void {
    const seat = this.held.get(id);
    if (session === this.session?.id && seat?.epoch === epoch) seat.end(undefined);
  }

  private isSeated(seat: HeldSeat): boolean {
    return this.held.get(seat.id) === seat && (seat.next === 'enter' || seat.next === 'update');
  }

  private update(seat: HeldSeat, data: unknown): void {
    if (!this.isSeated(seat)) return;
    try {
      seat.data = copyMemberValue(this.parts.tools.codec, data, 'data', seat.instances, seat.epoch > 0);
      this.queue(seat);
    } catch (error) {
      // The data usually comes straight from a socket, whose listener would crash the process by throwing.
      this.exit(seat, 'leave', error as Error);
    }
  }

  private exit(seat: HeldSeat, how: 'leave' | 'drop', error?: Error): void {
    if (!this.isSeated(seat)) return;
    seat.resolve(error);
    seat.next = how;
    // If the worker ends first, this must not create another one.
    seat.hasStarted = true;
    if (seat.wasSent) this.queue(seat);
    else this.forget(seat);
  }

  private forget(seat: HeldSeat): void {
    this.unsent.delete(seat);
    if (this.held.get(seat.id) === seat) this.held.delete(seat.id);
    if (this.held.size === 0) this.owner.closeIfUnused();
  }

  private queue(seat: HeldSeat): void {
    const { session } = this;
    this.unsent.add(seat);
    if (!session || session.isSending) return;
    session.isSending = true;
    // The calls belong to all members, not to the request or the worker that made the first change.
    this.parts.tools.runtime.defer(() =>
      emptyAsyncContext().runInAsyncScope(() => void this.sendAll(session)),
    );
  }

  private async sendAll(session: NonNullable<Seats['session']>): Promise<void> {
    while (this.session === session && this.unsent.size > 0) {
      const sent = this.takeBatch();
      const outcome = await this.send({ session: session.id, changes: [...sent.values()] });
      if (this.session !== session) return;
      for (const [seat, change] of sent)
        if (this.held.get(seat.id) === seat) this.settle(seat, change, outcome);
      if (outcome || this.session !== session) continue;
      this.retryTimer = this.parts.tools.runtime.after(RETRY_MS, () => void this.sendAll(session));
      return;
    }
    session.isSending = false;
  }

  private takeBatch(): Map<HeldSeat, MemberChange> {
    const batch = new Map<HeldSeat, MemberChange>();
    for (const seat of this.unsent) {
      if (batch.size === MAX_CHANGES_PER_CALL) break;
      this.unsent.delete(seat);
      seat.wasSent = true;
      if (!seat.hasStarted) seat.reached?.();
      batch.set(seat, changeOf(seat));
    }
    return batch;
  }

  /** Resolves to `null` if the changes must be sent again. The subscription reports other failures that last. */
  private send(data: MemberChanges): Promise<ChangesOutcome | null> {
    const reply = this.parts.kernel.call(this.name, {
      pattern: PRESENCE,
      data,
      timeoutMs: undefined,
      chain: [],
    });
    return (reply as Promise<ChangesOutcome | null>).catch((error: unknown) => {
      // With such a low `maxPayloadBytes`, a snapshot of these members wouldn't fit either.
      if (error instanceof PayloadTooLargeError && this.session?.id === data.session) this.owner.error(error);
      return null;
    });
  }

  private settle(seat: HeldSeat, [kind, id, , data]: MemberChange, outcome: ChangesOutcome | null): void {
    if (!outcome) return void this.unsent.add(seat);
    seat.hasStarted = true;
    if (kind === 'leave' || kind === 'drop') return this.forget(seat);
    if (outcome.refused.includes(id)) return seat.end(this.fullError());
    const failure = outcome.failed.find(([other]) => other === id)?.[1];
    if (failure) return this.exit(seat, 'leave', errorOf(failure));
    if (!outcome.invalid.includes(id)) {
      seat.valid = { data };
      if (seat.next === 'enter') seat.next = 'update';
    } else if (seat.valid && !this.unsent.has(seat)) {
      // The next activation must get data that it accepts. Newer code may reject even this, so it's tried only once.
      seat.data = seat.valid.data;
      seat.valid = undefined;
      this.unsent.add(seat);
    }
    return undefined;
  }

  private fullError(): MailboxFullError {
    return new MailboxFullError(this.name, MAX_MEMBERS, `"${this.name}" already has ${MAX_MEMBERS} members`);
  }
}

function errorOf(failure: DataFailure): Error {
  if (failure.reason === 'tooLarge')
    return new PayloadTooLargeError(
      "the result of the presence's parse function",
      failure.bytes,
      failure.maxBytes,
    );
  const fault = `the presence of ${failure.type} has no parse function; validate the data with new Presence({ parse }), or enter with null`;
  return new SwarmConfigurationError([fault], "a browser's presence data was rejected");
}

function changeOf({ next, id, epoch, data, user, quota }: HeldSeat): MemberChange {
  if (next === 'enter') return [next, id, epoch, data, user];
  if (next === 'drop' && quota) return [next, id, epoch, quota];
  return next === 'update' ? [next, id, epoch, data] : [next, id, epoch];
}
