// The clients of gateway.app.ts.
import { once } from 'node:events';
import { createClient } from 'nestjs-swarm/client';
import { WebSocket } from 'ws';
import { serve } from './serve.js';

export type GatewayKind = 'swarm' | 'plain';

interface Client {
  read(): Promise<unknown>;
  /** Resolves once the snapshot has arrived. */
  subscribe(): Promise<void>;
  close(): void;
}

const [swarmPort, plainPort] = (process.env['PORTS'] ?? '').split(',');
/** The number of clients that connect at the same time. */
const WIDTH = 50;
const clients: Client[] = [];
let lastUser = 0;
let deliveries = 0;
let delivered: (() => void) | undefined;

function deliver(): void {
  if (++deliveries % clients.length === 0) delivered?.();
}

function swarmClient(): Client {
  const client = createClient({ url: `ws://127.0.0.1:${swarmPort}/swarm`, WebSocket });
  const board = client.worker(`http://127.0.0.1:${swarmPort}/${++lastUser}`);
  return {
    read: () => board.call('read'),
    subscribe: () =>
      new Promise((resolve, error) => {
        board
          .feed('moves')
          .subscribe({ next: ({ type }) => (type === 'event' ? deliver() : resolve()), error });
      }),
    close: client.close,
  };
}

async function plainClient(): Promise<Client> {
  const socket = new WebSocket(`ws://127.0.0.1:${plainPort}`);
  await once(socket, 'open');
  const request = (kind: string): Promise<unknown> => {
    socket.send(JSON.stringify({ id: 1, kind }));
    return once(socket, 'message');
  };
  return {
    read: () => request('read'),
    subscribe: async () => {
      await request('subscribe');
      socket.on('message', deliver);
    },
    close: () => socket.close(),
  };
}

async function repeat(times: number, work: () => Promise<unknown>): Promise<void> {
  for (let done = 0; done < times; done++) await work();
}

serve('', {
  /** Replaces the clients. */
  async connect(kind: GatewayKind, count: number, first: 'read' | 'subscribe') {
    for (const client of clients.splice(0)) client.close();
    deliveries = 0;
    const add = async (): Promise<void> => {
      const client = kind === 'swarm' ? swarmClient() : await plainClient();
      clients.push(client);
      await client[first]();
    };
    await Promise.all(Array.from({ length: WIDTH }, () => repeat(count / WIDTH, add)));
  },
  read: (times: number) => Promise.all(clients.map((client) => repeat(times, client.read))),
  /** Resolves once every client has this many events. */
  awaitEvents: (events: number) =>
    new Promise<void>((resolve) => {
      delivered = () => deliveries >= events * clients.length && resolve();
      delivered();
    }),
});
