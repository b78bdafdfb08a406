/**
 * One member's place in a worker's presence, as returned by `ref.enter()`. Its functions are bound, so you can pass them
 * as listeners. They do nothing once the seat has ended.
 */
export interface Seat<Data = unknown> {
  /** The member's ID. */
  readonly id: string;
  /**
   * Replaces the member's data. Watchers may skip values, but always reach the latest. It never throws: data that
   * exceeds 1 KiB or can't be serialized ends the seat with an error, and data that `parse` rejects is ignored.
   */
  update(this: void, data: Data): void;
  /** Removes the member, without a grace period. */
  leave(this: void): void;
  /**
   * Resolves when the seat has ended, and never rejects. The value is `undefined` after `leave()`, or if the worker was
   * unregistered or has stopped itself. Otherwise, it's the error that a subscription would fail with,
   * `MailboxFullError` if the worker has too many members, or `PayloadTooLargeError` or `UnserializableError` for the data.
   */
  readonly ended: Promise<Error | undefined>;
}
