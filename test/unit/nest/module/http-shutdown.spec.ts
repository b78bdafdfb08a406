import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import type { Runtime } from '../../../../lib/common/runtime/runtime.interface.js';
import { endlessResponses, HttpShutdown } from '../../../../lib/nest/module/http-shutdown.js';
import { isPending } from '../../../support/is-pending.js';

const DEADLINE = 25_000;

/** Starts a server that never times out a connection. Its shutdown's timers run only when the test runs them. */
async function start(closing = () => undefined as unknown) {
  const server = createServer({ keepAliveTimeout: 0 });
  const timers: Array<{ ms: number; task: () => void }> = [];
  const after = (ms: number, task: () => void) => (timers.push({ ms, task }), { cancel() {} });
  const shutdown = new HttpShutdown(server, { now: () => 0, after } as unknown as Runtime);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  shutdown.expectClose(DEADLINE, closing);
  const { port } = server.address() as AddressInfo;
  const agent = new Agent({ keepAlive: true });
  onTestFinished(() => agent.destroy());
  return {
    server,
    shutdown,
    timers,
    close: () => once(server.close(), 'close'),
    async request() {
      const received = once(get({ host: '127.0.0.1', port, agent }), 'response') as Promise<
        [IncomingMessage]
      >;
      const [, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse];
      return { response, received: received.then(([message]) => message) };
    },
    async connect() {
      const client = connect(port, '127.0.0.1');
      onTestFinished(() => void client.destroy());
      const [socket] = await once(server, 'connection');
      return { client, socket };
    },
  };
}

it('calls the listener once, while the server is still listening', async () => {
  const calls: boolean[] = [];
  const { server, close } = await start(() => calls.push(server.listening));
  await close();
  server.close();
  expect(calls).toEqual([true]);
});

it('stops listening, and waits for the responses, but ends subscriptions once only streamed ones are left', async () => {
  const calls: string[] = [];
  const { server, shutdown, request, timers } = await start();
  const [streamed, computed, endless] = [await request(), await request(), await request()];
  streamed.response.write('a');
  endlessResponses.add(endless.response);
  endless.response.write('a');
  const finished = shutdown.finishRequests(() => calls.push('end'));
  expect([server.listening, await isPending(finished), calls]).toEqual([false, true, []]);
  computed.response.end('done');
  expect(await text(await computed.received)).toBe('done');
  timers.pop()!.task();
  expect([await isPending(finished), calls]).toEqual([true, ['end']]);
  streamed.response.end('b');
  await finished;
  expect(await text(await streamed.received)).toBe('ab');
  (await endless.received).on('error', () => {});
});

it.each(['before', 'during'])('waits for a route whose client has left %s the shutdown', async (when) => {
  const { shutdown, request, timers } = await start();
  const { response, received } = await request();
  const leave = async () => {
    response.socket!.destroy();
    await Promise.all([once(response, 'close'), expect(received).rejects.toThrow('socket hang up')]);
  };
  if (when === 'before') await leave();
  const finished = shutdown.finishRequests(() => {});
  if (when === 'during') await leave();
  expect(await isPending(finished)).toBe(true);
  response.end('done');
  timers.pop()!.task();
  await finished;
});

it('closes a keep-alive connection after sending all of its streamed response', async () => {
  const { request, close } = await start();
  const { response, received } = await request();
  response.write('a');
  const closed = close();
  response.end('b'.repeat(8_000_000));
  expect(await text(await received)).toHaveLength(8_000_001);
  await closed;
});

it('tells the client of an ordinary response that its connection will close', async () => {
  const { request, close } = await start();
  const { response, received } = await request();
  const closed = close();
  response.end('done');
  expect([(await received).headers.connection, await text(await received)]).toEqual(['close', 'done']);
  await closed;
});

it('closes a connection that has never been used', async () => {
  const { connect: open, close } = await start();
  const { client } = await open();
  await Promise.all([close(), once(client, 'close')]);
});

it('responds to a request that was still arriving, and then closes its connection', async () => {
  const { server, connect: open, close } = await start();
  server.on('request', (_, response: ServerResponse) => response.end('done'));
  const { client, socket } = await open();
  client.write('GET / HTTP/1.1\r\n');
  await expect.poll(() => socket.bytesRead).toBeGreaterThan(0);
  const closed = close();
  client.write('Host: localhost\r\n\r\n');
  expect(await text(client)).toMatch(/Connection: close.*done$/s);
  await closed;
});

it('destroys streamed responses from the deadline on, and lets an ordinary request finish', async () => {
  const { request, close, timers } = await start();
  const [early, late, ordinary] = [await request(), await request(), await request()];
  early.response.write('a');
  const earlyBody = text(await early.received);
  const closed = close();
  expect(timers.map(({ ms }) => ms)).toEqual([DEADLINE]);
  timers.pop()!.task();
  await expect(earlyBody).rejects.toThrow('aborted');

  late.response.write('a');
  const lateBody = text(await late.received);
  timers.pop()!.task();
  await expect(lateBody).rejects.toThrow('aborted');
  ordinary.response.end('done');
  expect(await text(await ordinary.received)).toBe('done');
  await closed;
});
