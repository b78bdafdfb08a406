// The CLI's HTTP client for the dashboard routes.
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { unescape } from 'node:querystring';
import { Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import type { LiveMessage } from '../http/live-message.interface.js';
import { messagesOf } from '../text/event-stream.js';
import { CommandError, EXIT, FailedRequestError } from './exit-code.js';

/**
 * The timeout for a request to the dashboard. It's longer than the application's own timeouts, so that the
 * application's errors arrive first.
 */
const TIMEOUT_MS = 60_000;

const ENCODING_HINT = 'In a URL, write the characters % # / ? of a password as %25 %23 %2F %3F';

export class DashboardClient {
  private readonly page: string;
  private readonly headers: Record<string, string> = {};

  /** @throws CommandError if `url` isn't an HTTP or HTTPS URL */
  constructor(url: string, token?: string) {
    if (!URL.canParse(url) || !/^https?:$/.test(new URL(url).protocol))
      throw new CommandError(EXIT.wrongUsage, invalidUrl(url));
    const { username, password, origin, pathname } = new URL(url);
    this.page = origin + pathname.replace(/\/+$/, '');
    if (token !== undefined) this.headers['authorization'] = `Bearer ${token}`;
    else if (username !== '' || password !== '') {
      // Unlike `decodeURIComponent`, `unescape` keeps a `%` that doesn't start an escape sequence.
      const user = unescape(`${username}:${password}`);
      this.headers['authorization'] = `Basic ${Buffer.from(user).toString('base64')}`;
    }
  }

  get<T>(path: string, query: Readonly<Record<string, string>> = {}): Promise<T> {
    return this.json('GET', path, query);
  }

  post<T>(path: string, query: Readonly<Record<string, string>>): Promise<T> {
    return this.json('POST', path, query);
  }

  /** Yields a route's live updates until the application closes the stream. */
  async *live(of: string, signal: AbortSignal): AsyncGenerator<LiveMessage> {
    const response = await this.request('GET', 'live', { of }, signal);
    yield* messagesOf<LiveMessage>(Readable.toWeb(response) as ReadableStream<Uint8Array>);
  }

  private async json<T>(method: string, path: string, query: Readonly<Record<string, string>>): Promise<T> {
    const response = await this.request(method, path, query, AbortSignal.timeout(TIMEOUT_MS));
    try {
      return (await json(response)) as T;
    } catch {
      throw new CommandError(EXIT.noConnection, `${this.page} is not a dashboard: the response is not JSON`);
    }
  }

  /** @throws CommandError if the request fails or the status isn't 200 */
  private async request(
    method: string,
    path: string,
    query: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const address = `${this.page}/api/${path}?${new URLSearchParams(query)}`;
    const headers = { ...this.headers, ...(method === 'POST' && { 'content-length': '0' }) };
    // Avoid `fetch`: on Node.js 20, it hangs forever if the connection closes early.
    const send = address.startsWith('https:') ? httpsRequest : httpRequest;
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      send(address, { method, headers, signal }).once('response', resolve).once('error', reject).end();
    }).catch((error: NodeJS.ErrnoException) => {
      const isLate = signal.aborted && (signal.reason as Error).name === 'TimeoutError';
      const reason = isLate ? 'the request timed out' : error.message || error.code;
      throw new CommandError(EXIT.noConnection, `Cannot reach ${this.page}: ${reason}`);
    });
    if (response.statusCode === 200) return response;
    throw await this.errorOf(response);
  }

  private async errorOf(response: IncomingMessage): Promise<CommandError> {
    const { statusCode: status, headers } = response;
    const body = (await json(response).catch(() => null)) as { readonly message?: unknown } | null;
    const message = typeof body?.message === 'string' ? `: ${body.message}` : '';
    const { location } = headers;
    if (location !== undefined)
      return new CommandError(
        EXIT.refused,
        `${this.page} redirects to ${location}. Pass that URL as --url, or authenticate with --token`,
      );
    if (status === 401 || status === 403) {
      const hasPassword = this.headers['authorization']?.startsWith('Basic ');
      const remedy = hasPassword ? `Check the password. ${ENCODING_HINT}` : 'Pass --token or set SWARM_TOKEN';
      const hint = status === 401 ? `. ${remedy}` : '';
      return new CommandError(EXIT.refused, `Access denied (${status})${message}${hint}`);
    }
    if (status === 400) return new CommandError(EXIT.wrongUsage, `Invalid request${message}`);
    if (status === 404)
      return new CommandError(EXIT.noConnection, `No dashboard found at ${this.page} (404)`);
    return new FailedRequestError(`The request failed with status ${status}${message}`);
  }
}

/** Returns the error message for an invalid URL, without any password that the URL contains. */
function invalidUrl(url: string): string {
  const at = url.lastIndexOf('@');
  const shown = at < 0 ? url : `***${url.slice(at)}`;
  return `Invalid URL "${shown}". Example: http://host:3000/swarm${at < 0 ? '' : `\n${ENCODING_HINT}`}`;
}
