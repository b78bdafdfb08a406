import type { HttpRequest } from './http.interface.js';

/**
 * True if a browser sent the request on behalf of another site, as in a cross-site request forgery.
 *
 * Browsers identify the source in `Sec-Fetch-Site` or, over plain HTTP, only in `Origin`. Pages can't forge
 * either header, and other clients send neither.
 */
export function isFromAnotherSite({ headers }: Pick<HttpRequest, 'headers'>): boolean {
  const site = headers['sec-fetch-site'];
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  const { origin, host = headers[':authority'] } = headers;
  if (origin === undefined) return false;
  return !URL.canParse(origin) || new URL(origin).host !== host;
}
