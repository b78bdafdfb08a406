import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** The ports are below the range from which the system serves `listen(0)` and outgoing connections. */
const FIRST_PORT = 11_000;
const BLOCKS = 700;
const BLOCK_SIZE = 30;

const ports = unusedPorts();

/**
 * Returns an unused TCP port that the system won't give to another socket. The port stays free until a server binds
 * it, and while that server restarts.
 */
export async function freePort(): Promise<number> {
  const { value, done } = await ports.next();
  if (done) throw new Error('no port is free');
  return value;
}

/** Spec files run in parallel processes. Each reserves a block of ports by listening on its first one until it exits. */
async function* unusedPorts(): AsyncGenerator<number, void> {
  for (let block = 0; block < BLOCKS; block++) {
    const first = FIRST_PORT + ((process.pid + block) % BLOCKS) * BLOCK_SIZE;
    const reservation = await tryListen(first);
    if (!reservation) continue;
    reservation.unref();
    for (let port = first + 1; port < first + BLOCK_SIZE; port++) {
      const server = await tryListen(port);
      if (!server) continue;
      await once(server.close(), 'close');
      yield port;
    }
  }
}

async function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  try {
    await once(server, 'listening');
    return server;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    return undefined;
  }
}
