// A client whose sockets and ticket route are played by the test, in fake time.
import { onTestFinished, vi } from 'vitest';
import { type ClientOptions, createClient } from '../../../../lib/client/index.js';

export class FakeSocket extends EventTarget {
  readonly sent: unknown[][] = [];
  closeCode: number | undefined;

  send(text: string): void {
    this.sent.push(JSON.parse(text) as unknown[]);
  }

  close(code: number): void {
    this.closeCode = code;
  }

  /** Delivers one frame. */
  notify(...notices: unknown[][]): void {
    this.dispatchEvent(Object.assign(new Event('message'), { data: JSON.stringify(notices) }));
  }

  /** Returns the IDs of the frames of one kind. */
  idsOf(kind: string): unknown[] {
    return this.sent.filter(([other]) => other === kind).map(([, id]) => id);
  }
}

export function fakeGateway(options: ClientOptions = {}) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] });
  const sockets: FakeSocket[] = [];
  const route = vi.fn(async (_url: string) => reply(201, { ticket: 'ann.1' }));
  const client = createClient({
    url: 'http://127.0.0.1/swarm',
    fetch: route,
    WebSocket: class extends FakeSocket {
      constructor() {
        super();
        sockets.push(this);
      }
    },
    ...options,
  });
  onTestFinished(() => {
    client.close();
    vi.useRealTimers();
  });

  /** Waits for the client's next socket, and greets it. */
  async function greet(protocol = 2): Promise<FakeSocket> {
    await advance(0);
    while (!sockets.at(-1) || sockets.at(-1)?.closeCode) await vi.advanceTimersToNextTimerAsync();
    const socket = sockets.at(-1)!;
    socket.notify([0, 'hello', { protocol, frameBytes: 65_536 }]);
    await advance(0);
    return socket;
  }

  /** Like `greet`, and also accepts the tickets. */
  async function accept(): Promise<FakeSocket> {
    const socket = await greet();
    socket.notify(...socket.idsOf('open').map((id) => [id, 'opened']));
    return socket;
  }

  return { client, room: client.worker('/ticket'), route, sockets, greet, accept };
}

export function reply(status: number, body: unknown) {
  return { status, json: async () => body };
}

export async function advance(ms: number): Promise<void> {
  await vi.advanceTimersByTimeAsync(ms);
}

/** Resolves to a call's error, so that it's never unhandled. */
export function failureOf(call: Promise<unknown>): Promise<unknown> {
  return call.catch((error: unknown) => error);
}
