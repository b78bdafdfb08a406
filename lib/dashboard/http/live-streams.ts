// Serves a server-sent event stream to each open dashboard page, and closes them all on shutdown.
import {
  type BeforeApplicationShutdown,
  Injectable,
  Logger,
  ServiceUnavailableException,
} from '@nestjs/common';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { HttpRequest, HttpResponse } from './http.interface.js';
import { endlessResponses } from '../../nest/module/http-shutdown.js';

const INTERVAL_MS = 1_000;
/** The maximum lifetime of a stream. Closing it makes the page reconnect, so the guards run again. */
const LONGEST_STREAM_MS = 10 * 60_000;
/** How long a client can go without reading before it's assumed to be gone. */
const STALLED_MS = 30_000;
/**
 * The maximum number of open streams. This limits the load, because each stream computes one response per
 * second.
 */
const MAX_STREAMS = 200;
const HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  // Compression and proxy buffering would delay the events.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
  'x-content-type-options': 'nosniff',
};

/** @internal */
@Injectable()
export class LiveStreams implements BeforeApplicationShutdown {
  private readonly streams = new Set<AbortController>();
  private readonly logger = new Logger('SwarmDashboard');
  private isClosing = false;

  /** The number of open streams. */
  get size(): number {
    return this.streams.size;
  }

  /**
   * Starts a stream that sends the result of `next` immediately and then once per second.
   *
   * @throws ServiceUnavailableException if the application is shutting down or too many streams are open
   */
  serve(request: HttpRequest, response: HttpResponse, next: () => Promise<unknown>): void {
    if (this.isClosing) throw new ServiceUnavailableException('The application is shutting down.');
    if (this.streams.size >= MAX_STREAMS)
      throw new ServiceUnavailableException(`Too many dashboard connections (the limit is ${MAX_STREAMS}).`);
    response.hijack?.();
    const raw = response.raw ?? (response as ServerResponse);
    // A keep-alive connection would delay the server's shutdown.
    raw.shouldKeepAlive = false;
    raw.writeHead(200, HEADERS);
    if (request.method === 'HEAD') return void raw.end();

    const stream = new AbortController();
    this.streams.add(stream);
    endlessResponses.add(raw);
    raw.once('close', () => stream.abort());
    void this.send(raw, next, stream.signal).finally(() => {
      this.streams.delete(stream);
      raw.end();
    });
  }

  /**
   * Closes all streams. This runs after the node has drained, so that users can watch the drain. It must run
   * before the HTTP server closes, because the server waits for open requests.
   */
  beforeApplicationShutdown(): void {
    this.isClosing = true;
    for (const stream of this.streams) stream.abort();
  }

  private async send(raw: ServerResponse, next: () => Promise<unknown>, signal: AbortSignal): Promise<void> {
    const end = performance.now() + LONGEST_STREAM_MS;
    try {
      while (!signal.aborted && performance.now() < end) {
        const message = JSON.stringify(await next());
        if (signal.aborted) return;
        if (!raw.write(`data: ${message}\n\n`)) await drained(raw, signal);
        await sleep(INTERVAL_MS, undefined, { signal });
      }
    } catch (error) {
      if (signal.aborted) return;
      // The client stalled or `next` threw. The page reconnects automatically.
      if ((error as Error).name !== 'AbortError') this.logger.error(error);
      raw.destroy();
    }
  }
}

/** Resolves when the client has read the buffered data. Rejects if it stalls. */
async function drained(raw: ServerResponse, signal: AbortSignal): Promise<void> {
  await once(raw, 'drain', { signal: AbortSignal.any([signal, AbortSignal.timeout(STALLED_MS)]) });
}
