/**
 * The user that a message is sent for, as `ref.as()` or a ticket names them. Add your own properties with
 * `declare module 'nestjs-swarm'`.
 */
export interface SwarmCaller {
  readonly id: string;
}

/** A caller as you pass it. A numeric `id` arrives as a string. */
export type GivenCaller = Omit<SwarmCaller, 'id'> & { readonly id: string | number };
