import type { ClientOptions } from './client.interface.js';
import type { Failure } from './protocol.js';
import type { Ticket } from './ticket.interface.js';

const TIMEOUT_MS = 10_000;
/** `fetch` throws a `TypeError` for a network failure, like most bugs do, so only the text tells them apart. */
const NETWORK_ERROR = /fetch|network|load failed|time|abort|offline|conn|socket|terminated|addr|status/i;

export interface TicketFailure extends Failure {
  /** `refused` is final, and `unavailable` will pass. `invalid` and `thrown` are bugs, unless the route has worked before. */
  readonly reason: 'refused' | 'unavailable' | 'invalid' | 'thrown';
}

/** Resolves to the ticket or a failure. Never rejects. */
export function fetchTicket(url: string, options: ClientOptions): Promise<Ticket | TicketFailure> {
  const abort = new AbortController();
  const post = (): Promise<Response> =>
    fetch(url, { method: 'POST', credentials: 'include', signal: abort.signal });
  return new Promise((resolve) => {
    const fail = (error: unknown): void => {
      const message = `cannot get a ticket from ${url}: ${String(error)}`;
      resolve(
        NETWORK_ERROR.test(String(error))
          ? noTicket('unavailable', 503, message)
          : noTicket('thrown', 500, message),
      );
    };
    const timer = setTimeout(() => {
      fail('timed out');
      abort.abort();
    }, TIMEOUT_MS);
    void request(url, options.fetch ?? post)
      .then(resolve, fail)
      .finally(() => clearTimeout(timer));
  });
}

async function request(
  url: string,
  fetch: NonNullable<ClientOptions['fetch']>,
): Promise<Ticket | TicketFailure> {
  const response = await fetch(url);
  // A function that returns nothing would otherwise throw an error that looks like a response's.
  if (!response) throw new TypeError('there is no response');
  const { status } = response;
  const fallback = `${url} returned no ticket`;
  if (status >= 500 || status === 408 || status === 429) return noTicket('unavailable', status, fallback);
  const body: unknown = await response.json().catch((error: Error) => {
    // A body that isn't JSON is final, whereas one that was cut off is worth a retry.
    if (error.name !== 'SyntaxError' && status < 400) throw error;
  });
  const { ticket, digests, message } = (body ?? {}) as Record<string, unknown>;
  if (status < 300 && typeof ticket === 'string') return { ticket, digests } as Ticket;
  const text = typeof message === 'string' ? message : fallback;
  return status < 400 ? noTicket('invalid', 500, text, body) : noTicket('refused', status, text, body);
}

function noTicket(
  reason: TicketFailure['reason'],
  status: number,
  message: string,
  body?: unknown,
): TicketFailure {
  return { reason, status, code: 'ERR_SWARM_NO_TICKET', message, body };
}
