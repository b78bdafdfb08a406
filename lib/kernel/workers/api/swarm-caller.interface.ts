/**
 * The user of a browser client, as its ticket names them. Add your own properties with
 * `declare module 'nestjs-swarm'`.
 */
export interface SwarmCaller {
  readonly id: string;
}
