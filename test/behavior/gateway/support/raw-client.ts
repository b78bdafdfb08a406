import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { expect, onTestFinished } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { eventually } from '../../../support/eventually.js';

type Notice = [id: number, kind: string, value?: unknown];

export const SESSION = 1;

/** Speaks the client protocol frame by frame, so it can send what the real client never would. */
export class RawClient {
  readonly notices: Notice[] = [];
  /** Resolves to the close code. */
  readonly closed: Promise<number>;
  clientId = randomBytes(12).toString('base64');
  private lastId = SESSION;

  private constructor(readonly socket: WebSocket) {
    socket.on('message', (bytes: Buffer) => this.notices.push(...(JSON.parse(bytes.toString()) as Notice[])));
    this.closed = new Promise((resolve) => socket.on('close', resolve));
    onTestFinished(() => socket.terminate());
  }

  static async connect({ host }: { readonly host: string }, options?: ClientOptions): Promise<RawClient> {
    const client = new RawClient(new WebSocket(`ws://${host}/swarm?protocol=2`, options));
    await once(client.socket, 'open');
    return client;
  }

  /** Connects, and opens a session. */
  static async open(
    site: { readonly host: string; ticket(): string },
    ticket = site.ticket(),
  ): Promise<RawClient> {
    const client = await RawClient.connect(site);
    expect(await client.present(ticket)).toEqual(opened(SESSION));
    return client;
  }

  send(...frame: unknown[]): void {
    this.socket.send(JSON.stringify(frame));
  }

  /** Sends a ticket, and resolves to the gateway's notice. */
  present(ticket: string, id = SESSION): Promise<Notice> {
    this.send('open', id, ticket, this.clientId, false, 0);
    return this.first(id);
  }

  /** Sends a request, and returns its ID. */
  start(kind: string, name: string, payload: unknown = null): number {
    this.send(kind, ++this.lastId, SESSION, name, payload, false, 3_600_000, '');
    return this.lastId;
  }

  /** Sends a request, and resolves to its first notice. */
  request(kind: string, name: string, payload?: unknown): Promise<Notice> {
    return this.first(this.start(kind, name, payload));
  }

  of(id: number): Notice[] {
    return this.notices.filter(([other, kind]) => other === id && kind !== 'incarnation');
  }

  first(id: number): Promise<Notice> {
    return eventually(() => this.of(id)[0] ?? expect.fail(`no notice for ${id}`));
  }
}

/** Matches the notice that opens a session. */
export function opened(session: number): unknown {
  return [session, 'opened', expect.any(Number)];
}

/** Matches an error notice. */
export function refusal(status: number): unknown {
  return [expect.any(Number), 'error', expect.objectContaining({ status })];
}
