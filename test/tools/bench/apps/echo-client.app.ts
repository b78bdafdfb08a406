import { once } from 'node:events';
import { connect } from 'node:net';
import { onJsonLine } from './json-lines.js';
import { rateOf } from './load.js';
import { payloadOf } from './payload.js';
import { serve } from './serve.js';

const socket = connect({ port: Number(process.env['PORT']), host: '127.0.0.1', noDelay: true });
await once(socket, 'connect');

/** Returns round trips per second with `width` messages in flight and one write per message. */
function echoRate(bytes: number, width: number, forMs: number): Promise<number> {
  const message = Buffer.alloc(bytes, 'x');
  return new Promise((resolve) => {
    let done = 0;
    let open = width;
    let received = 0;
    const began = performance.now();
    const until = began + forMs;
    const onData = (chunk: Buffer): void => {
      for (received += chunk.length; received >= bytes; received -= bytes) {
        done++;
        if (performance.now() < until) socket.write(message);
        else open--;
      }
      if (open > 0) return;
      socket.off('data', onData);
      resolve((done / (performance.now() - began)) * 1000);
    };
    socket.on('data', onData);
    for (let index = 0; index < width; index++) socket.write(message);
  });
}

const pending: Array<(reply: unknown) => void> = [];
if (process.env['JSON']) onJsonLine(socket, (reply) => pending.shift()!(reply));

/** Like `echoRate`, but sends an object as JSON, and parses the reply. */
function jsonRate(bytes: number, width: number, forMs: number): Promise<number> {
  const data = payloadOf('object', bytes);
  const echo = (): Promise<unknown> =>
    new Promise((resolve) => {
      pending.push(resolve);
      socket.write(`${JSON.stringify(data)}\n`);
    });
  return rateOf(width, forMs, echo);
}

serve('', { echoRate, jsonRate });
