import { describeValue } from '../../../common/errors/describe-value.js';
import type { Member } from '../../../common/presence/member-list.js';
import { MAX_TIMER_MS } from '../../../common/runtime/runtime.interface.js';
import { assertOptions } from '../api/assert-options.js';
import { SavedMembers } from './saved-members.js';

/** Options for a `Presence`. */
export interface PresenceOptions<Data> {
  /**
   * Validates or converts each member's data, synchronously. If it throws, the member keeps its earlier data. A member
   * that has none isn't listed until an update passes. Without it, a browser's seat fails unless its data is `null` or `undefined`.
   */
  readonly parse?: ((data: unknown) => Data) | undefined;
  /**
   * How long a member stays after its connection or its node is lost. A lost node gets at least two seconds.
   *
   * @default 5000
   */
  readonly graceMs?: number | undefined;
}

/**
 * The members that are connected to a worker, such as the people in a room. Assign it to a public field that has
 * `@SwarmPresence()`. Members enter with `ref.enter()`, and any node can watch them with `ref.members()`.
 *
 * IDs and users are saved with the worker's state. Data stays in memory, so updating it saves nothing.
 *
 * @typeParam Data what each member can change, such as a cursor's position
 * @typeParam User who a member is
 *
 * @example
 * ```ts
 * @SwarmPresence() readonly people = new Presence<Cursor, User>({ parse: parseCursor });
 * ```
 */
export class Presence<Data = undefined, User = unknown> {
  /** Carries the type arguments to refs and clients. It doesn't exist at runtime. */
  declare readonly '~presence': { readonly data: Data; readonly user: User };
  readonly #members: SavedMembers;

  /** @throws TypeError or RangeError if an option is invalid */
  constructor(options: PresenceOptions<Data> = {}) {
    assertOptions('new Presence()', ['parse', 'graceMs'], options);
    const { parse, graceMs = 5_000 } = options;
    if (parse !== undefined && typeof parse !== 'function')
      throw new TypeError(`parse must be a function, not ${describeValue(parse)}`);
    if (typeof graceMs !== 'number' || !(graceMs >= 0 && graceMs <= MAX_TIMER_MS))
      throw new RangeError(
        `graceMs must be a number from 0 to ${MAX_TIMER_MS}, not ${describeValue(graceMs)}`,
      );
    this.#members = new SavedMembers(this, parse, graceMs);
  }

  /** The number of members. It changes between handlers, right before `onMemberJoin` or `onMemberLeave` runs. */
  get size(): number {
    return this.#members.size;
  }

  /**
   * Returns the members that `size` counts, in the order in which they joined. Their values are frozen. `data` is
   * `undefined` for a moment after a move or a crash, and for a member that is about to leave.
   */
  list(): Member<Data | undefined, User>[] {
    const { all, live } = this.#members;
    return all.map(({ id, user: saved }) => {
      const { user = saved, data } = live?.get(id) ?? {};
      return { id, user: user as User, data: data as Data | undefined };
    });
  }
}
