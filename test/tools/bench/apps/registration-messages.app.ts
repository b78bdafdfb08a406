import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { timeFor } from './load.js';
import { serve } from './serve.js';

/** The approximate size of a registration request or a registry row. */
const BYTES = 100;

const request = Buffer.alloc(BYTES, 1);
const answer = Buffer.alloc(BYTES, 2);
const row = Buffer.alloc(BYTES, 3);
/** A row that the receiver must acknowledge. */
const awaitedRow = Buffer.alloc(BYTES, 4);

/** Sockets to the other processes, in connection order. */
const others: Socket[] = [];
let answered: () => void = () => undefined;

/**
 * Handles a peer's messages. The three processes exchange the messages of a registration, but do none of the
 * work.
 */
function meet(socket: Socket): void {
  others.push(socket);
  socket.on('error', () => undefined);
  /** The number of bytes received of the current message. */
  let begun = 0;
  socket.on('data', (chunk) => {
    for (let at = (BYTES - begun) % BYTES; at < chunk.length; at += BYTES) {
      const kind = chunk[at];
      if (kind === answer[0]) answered();
      else if (kind === awaitedRow[0]) socket.write(answer);
      else if (kind === request[0]) for (const other of others) other.write(other === socket ? answer : row);
    }
    begun = (begun + chunk.length) % BYTES;
  });
}

/** Simulates `count` sequential registrations. Each process owns every third name. */
function register(count: number): Promise<number> {
  return timeFor(count, 1, async (index) => {
    const done = new Promise<void>((resolve) => (answered = resolve));
    const owner = index % 3;
    if (owner < others.length) others[owner]?.write(request);
    else for (const other of others) other.write(other === others[0] ? awaitedRow : row);
    await done;
  });
}

const server = createServer({ noDelay: true }, meet).listen(0, '127.0.0.1');
await once(server, 'listening');
for (const port of (process.env['PORTS'] ?? '').split(',').filter(Boolean)) {
  const socket = connect({ port: Number(port), host: '127.0.0.1', noDelay: true });
  await once(socket, 'connect');
  meet(socket);
}
serve(String((server.address() as AddressInfo).port), { register });
