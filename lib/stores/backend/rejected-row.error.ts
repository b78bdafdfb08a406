/** Thrown by a backend instead of sending a row that its database can't store, for example because it's too large. */
export class RejectedRowError extends Error {}
