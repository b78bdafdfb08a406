/**
 * The result of committing the end of a registration where its state is saved (guarantee P15): in the store, or on
 * another node.
 */
export interface EndingCommit {
  /**
   * - `confirmed`: the registration has ended, and no other activation had replaced the local one.
   * - `ended`: the registration has ended, but the local activation may have been stale.
   * - `superseded`: the registration had already ended, and the name may belong to another one.
   * - `refused`: the registration continues with another activation.
   */
  readonly outcome: 'confirmed' | 'ended' | 'superseded' | 'refused';
  /** True if an earlier attempt got no reply, and may have ended the registration. */
  readonly isUncertain: boolean;
}
