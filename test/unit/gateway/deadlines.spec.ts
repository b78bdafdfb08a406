// The gateway's timers, with real sockets in fake time.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { Logger } from '@nestjs/common';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import { resolveGatewayOptions } from '../../../lib/gateway/gateway-options.js';
import { GatewayServer } from '../../../lib/gateway/gateway-server.js';

/** Connects to a gateway that takes the text "valid" for a ticket that lasts 100 seconds. */
async function connect(options?: ClientOptions, areKnown = true) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date'] });
  const ticket = { permit: { callerId: 'ann' }, expiresAt: Date.now() + 100_000 };
  const services = {
    swarm: { existing() {} },
    access: { refFor() {}, knownRegistration: () => 'first', incarnationOf: String, newestStart: () => 1 },
    refreshes: { isOutdated: () => false },
    missed: { areKnownFor: () => areKnown },
    isUnavailable: () => false,
    tickets: { read: (text: string) => (text === 'valid' ? ticket : undefined) },
  };
  const server = createServer();
  new GatewayServer(
    resolveGatewayOptions({ secret: 'x'.repeat(32) }),
    services as never,
    new Logger(),
  ).attach(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}/swarm`, options);
  const closed = once(socket, 'close').then(([code]) => code as number);
  const notices: unknown[] = [];
  socket.on('message', (bytes) =>
    notices.push(...(JSON.parse(String(bytes)) as unknown[][]).map(([, kind]) => kind)),
  );
  onTestFinished(() => {
    vi.useRealTimers();
    server.close();
  });
  await once(socket, 'open');

  /** Sends a ticket, and waits for the notice. */
  async function present(text: string): Promise<void> {
    const count = notices.filter((kind) => kind === 'opened' || kind === 'expired').length;
    socket.send(JSON.stringify(['open', count + 1, text, 'abcdefghijklmnop', false, 0]));
    while (notices.filter((kind) => kind === 'opened' || kind === 'expired').length === count)
      await Promise.race([
        once(socket, 'message'),
        closed.then((code) => expect.fail(`closed with ${code}`)),
      ]);
  }
  return { socket, closed, notices, present };
}

it('closes a connection that has had no valid ticket for ten seconds', async () => {
  const { closed, present } = await connect();
  vi.advanceTimersByTime(9_999);
  await present('invalid');
  vi.advanceTimersByTime(1);
  expect(await closed).toBe(1008);
});

it("finds a close's acknowledgment behind a frame that was in flight", async () => {
  const { socket, closed } = await connect();
  socket.pause();
  vi.advanceTimersByTime(10_000);
  socket.send('["ping"]');
  // The gateway reads that frame in the poll phase between these two.
  await setImmediate();
  await setImmediate();
  socket.resume();
  expect(await closed).toBe(1008);
});

it('sends a client to another node if the revoked tickets stay unknown for ten seconds', async () => {
  const { socket, closed, notices, present } = await connect(undefined, false);
  socket.send(JSON.stringify(['open', 9, 'valid', 'abcdefghijklmnop', false, 0]));
  // The reply shows that the gateway has read the earlier frame.
  await present('invalid');
  vi.advanceTimersByTime(10_000);
  expect([await closed, notices]).toEqual([1012, ['hello', 'expired', 'expiring']]);
});

it('disconnects a client that has been silent for three heartbeats', async () => {
  const { socket, closed, present } = await connect({ autoPong: false });
  await present('valid');
  for (let beats = 0; beats < 2; beats++) {
    vi.advanceTimersByTime(15_000);
    await once(socket, 'ping');
  }
  vi.advanceTimersByTime(15_000);
  expect(await closed).toBe(1006);
});

it('asks for a new ticket after 70 to 80% of its life, and ends the session with it', async () => {
  const { closed, notices, present } = await connect();
  await present('valid');
  const seen = [];
  for (const ms of [29_999, 20_000, 20_000, 10_001, 19_999, 1]) {
    vi.advanceTimersByTime(ms);
    const count = notices.length;
    // The reply comes after any notices of the session.
    await present('invalid');
    seen.push(notices.slice(count).includes('expiring'));
  }
  expect(seen).toEqual([false, false, false, true, false, false]);
  vi.advanceTimersByTime(10_000);
  expect(await closed).toBe(1008);
});

it('expires a ticket without a negative delay, which Node.js warns about, if its timer is late', async () => {
  const { closed, present } = await connect();
  await present('valid');
  vi.setSystemTime(Date.now() + 60_000);
  // A spy on a fake timer would be restored over the real one, so this wraps it until `useRealTimers()`.
  const setTimer = vi.fn(setTimeout);
  globalThis.setTimeout = Object.assign(
    (...args: Parameters<typeof setTimer>) => setTimer(...args),
    setTimeout,
  );
  for (const ms of [29_999, 20_000, 20_000]) {
    vi.advanceTimersByTime(ms);
    await present('invalid');
  }
  vi.advanceTimersByTime(20_002);
  const delays = setTimer.mock.calls.map(([, ms]) => ms!);
  expect([await closed, Math.min(...delays)]).toEqual([1008, 0]);
});
