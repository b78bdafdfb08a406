import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** Starts a proxy in front of a database server, like a managed database's virtual IP address. */
export async function failoverProxy({ host, port }: { host: string; port: number }) {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect(port, host);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(from);
      from.on('error', () => to.destroy()).pipe(to);
    }
  }).listen(0, host);
  await once(server, 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    /** Stops forwarding on existing connections without closing them. New connections still work. */
    silence(): void {
      for (const socket of sockets) socket.unpipe();
    },
    /** Resets each existing connection when it's next used, as a firewall does that has forgotten it. */
    forget(): void {
      for (const socket of sockets)
        socket
          .unpipe()
          .once('data', () => socket.resetAndDestroy())
          .resume();
    },
    close(): void {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}
