import type { ClientOptions } from './client.interface.js';
import type { Failure } from './protocol.js';

const TIMEOUT_MS = 10_000;

/** Resolves to the ticket, to the route's refusal, or to `undefined` if the request should be retried. Never rejects. */
export function fetchTicket(url: string, options: ClientOptions): Promise<string | Failure | undefined> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(undefined), TIMEOUT_MS);
    void request(url, options)
      .then(resolve, () => resolve(undefined))
      .finally(() => clearTimeout(timer));
  });
}

async function request(url: string, { fetch = post }: ClientOptions): Promise<string | Failure | undefined> {
  const response = await fetch(url);
  const { status } = response;
  if (status >= 500 || status === 408 || status === 429) return undefined;
  const body: unknown = await response.json().catch((error: Error) => {
    // A body that isn't JSON is final, whereas one that was cut off is worth a retry.
    if (error.name !== 'SyntaxError' && status < 400) throw error;
  });
  const { ticket, message } = (body ?? {}) as Record<string, unknown>;
  if (status < 300 && typeof ticket === 'string') return ticket;
  return {
    status: status < 400 ? 500 : status,
    code: 'ERR_SWARM_NO_TICKET',
    message: typeof message === 'string' ? message : `${url} returned no ticket`,
    body,
  };
}

function post(url: string): Promise<Response> {
  return fetch(url, { method: 'POST', credentials: 'include', signal: AbortSignal.timeout(TIMEOUT_MS) });
}
