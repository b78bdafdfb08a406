// Shares an HTTP server's WebSocket upgrades with Socket.IO, Nest's `WsAdapter`, graphql-ws, and others.
import { type IncomingMessage, type Server, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';

/** How long other listeners have to answer an upgrade. */
const UNCLAIMED_MS = 10_000;

type UpgradeListener = (request: IncomingMessage, socket: Socket, head: Buffer) => void;
type UpgradeFilter = (request: IncomingMessage) => boolean;

interface HttpParser {
  onIncoming?: (request: IncomingMessage & { upgrade: boolean }, keepAlive: boolean) => unknown;
}

/** Passes the upgrades for `path` to `listener`, and hides them from other listeners, some of which would destroy them. */
export function claimUpgrades(server: Server, path: string, listener: UpgradeListener): void {
  const isOwn = ({ url }: IncomingMessage): boolean => url?.split('?', 1)[0] === path;
  filterUpgrades(server, isOwn);
  const emit = server.emit as (event: string, ...args: unknown[]) => boolean;
  server.emit = (event: string, ...args: unknown[]): boolean => {
    if (event !== 'upgrade' || !isOwn(args[0] as IncomingMessage))
      return Reflect.apply(emit, server, [event, ...args]);
    listener(...(args as Parameters<UpgradeListener>));
    return true;
  };
  // Node.js emits upgrades only if they have a listener, and from then on, it no longer closes their sockets.
  server.on('upgrade', (_, duplex) => {
    const socket = duplex as Socket;
    if (server.listenerCount('upgrade') === 1) return refuseUpgrade(socket, 404);
    const { bytesWritten } = socket;
    socket.on('error', () => socket.destroy());
    setTimeout(() => socket.bytesWritten === bytesWritten && socket.destroy(), UNCLAIMED_MS).unref();
  });
}

/** Keeps serving the requests that only offer an upgrade, such as h2c, as a server without the gateway's listener would. */
function filterUpgrades(
  server: Server & { shouldUpgradeCallback?: UpgradeFilter },
  isOwn: UpgradeFilter,
): void {
  const { shouldUpgradeCallback: original } = server;
  const isWanted: UpgradeFilter = (request) =>
    isOwn(request) || (server.listenerCount('upgrade') > 1 && (original?.call(server, request) ?? true));
  if (original) return void (server.shouldUpgradeCallback = isWanted);
  // Older versions of Node.js have no such option, and decide by the flag that a connection's parser passes on.
  const watch = ({ parser }: { readonly parser?: HttpParser }): void => {
    const onIncoming = parser?.onIncoming;
    if (!onIncoming) return;
    parser.onIncoming = (request, keepAlive) => {
      request.upgrade &&= request.method === 'CONNECT' || isWanted(request);
      return onIncoming(request, keepAlive);
    };
  };
  for (const event of ['connection', 'secureConnection']) server.on(event, watch);
}

function refuseUpgrade(socket: Socket, status: number): void {
  socket.on('error', () => socket.destroy());
  const response = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;
  socket.end(response, () => socket.destroy());
}

/** True if the request isn't from a page, or is from one on the same host or one of `origins`. */
export function hasAllowedOrigin({ headers }: IncomingMessage, origins: readonly string[]): boolean {
  const { origin, host } = headers;
  if (origin === undefined || origins.includes(origin)) return true;
  if (!host || !URL.canParse(origin)) return false;
  const page = new URL(origin);
  // nginx's usual `Host $host` leaves out the port.
  return [page.host, page.hostname].includes(host.toLowerCase());
}
