/**
 * Converts a worker's saved state between one version and the next. Both functions must be synchronous, change the
 * state in place, and return nothing.
 *
 * The state has the saved fields by saved name, in packed form, with a `Map` or an array for each collection. A field
 * that has never been saved is missing. If a function throws, the saved state stays as it was.
 */
export interface SwarmMigration {
  /** Converts the state to the next version. */
  // oxlint-disable-next-line typescript/no-explicit-any -- No type describes a former version's fields.
  up(state: Record<string, any>): void;
  /** Reverses `up`. Without it, a class whose `version` is lower refuses the newer state. */
  // oxlint-disable-next-line typescript/no-explicit-any -- No type describes a later version's fields.
  down?(state: Record<string, any>): void;
}
