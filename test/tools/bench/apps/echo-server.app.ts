import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { onJsonLine } from './json-lines.js';
import { serve } from './serve.js';

/** A bare TCP echo server, which is the baseline for remote calls. With JSON set, it parses and serializes each line. */
const server = createServer({ noDelay: true }, (socket) => {
  if (process.env['JSON']) onJsonLine(socket, (value) => socket.write(`${JSON.stringify(value)}\n`));
  else socket.on('data', (chunk) => socket.write(chunk));
  socket.on('error', () => undefined);
});
server.listen(0, '127.0.0.1');
await once(server, 'listening');
serve(String((server.address() as AddressInfo).port), {});
