/** The types of the requests that a ticket allows, by kind and name. */
export interface TicketApi {
  call: Record<string, { args: unknown[]; result: unknown }>;
  cast: Record<string, { args: unknown[] }>;
  live: Record<string, { args: unknown[]; result: unknown }>;
  stream: Record<string, { args: unknown[]; result: unknown }>;
  feed: Record<string, { args: unknown[]; snapshot: unknown; event: unknown }>;
  /** `never` if the ticket doesn't allow presence. */
  presence: { data: unknown; user: unknown };
}

/** Encrypted permission to use one worker for a limited time. Return the whole object from a controller. */
export interface Ticket<A extends TicketApi = TicketApi> {
  readonly ticket: string;
  /** Hashes of the caller and of each value of the request context, by which the client notices another tenant. */
  readonly digests?: Readonly<Record<string, string>>;
  /** Never set. It carries the types to the client. */
  readonly '~api'?: A;
}
