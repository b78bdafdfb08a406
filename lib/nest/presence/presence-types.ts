import type { IsUnknown, PresenceOf } from '../../kernel/workers/api/handler-types.js';

/** The type of a member's data in worker class `W`. It's `never` if `W` has no public `Presence`. */
export type PresenceDataOf<W> = IsUnknown<W> extends true ? unknown : PresenceOf<W>['data'];

/** The type of a member's user in worker class `W`. It's `never` if `W` has no public `Presence`. */
export type PresenceUserOf<W> = IsUnknown<W> extends true ? unknown : PresenceOf<W>['user'];

/** The data argument of `ref.enter()`, as a tuple. It's optional if the data can be `undefined`. */
export type PresenceArgs<W> =
  undefined extends PresenceDataOf<W> ? [data?: PresenceDataOf<W>] : [data: PresenceDataOf<W>];
