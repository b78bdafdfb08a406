// Stops the quick start's application with Ctrl+C while Chromium shows its live query.
import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { compilePage } from '../../package/support/compiled-page.js';
import { ServerProcess } from '../../package/support/server-process.js';
import { Browser, hasBrowser } from '../dashboard/support/browser.js';
import { PROMPT_EXIT_MS } from './support/prompt-exit.js';

const MAIN = `
import 'reflect-metadata';
import { NestFactory } from '@nestjs/core';
import { CountersModule } from './counters/counters.module.js';

const app =
  process.env.PLATFORM === 'fastify'
    ? await NestFactory.create(CountersModule, new (await import('@nestjs/platform-fastify')).FastifyAdapter())
    : await NestFactory.create(CountersModule);
app.enableShutdownHooks();
// With Express's five seconds, a shutdown that waits for an idle connection would pass for a slow one.
app.getHttpServer().keepAliveTimeout = 60_000;
await app.listen(0, '127.0.0.1');
console.log('listening on port ' + app.getHttpServer().address().port);
`;

describe.skipIf(!hasBrowser())("the quick start's application", () => {
  let folder: string;
  let browser: Browser;
  beforeAll(async () => {
    [folder, browser] = await Promise.all([
      compilePage('docs/start/quick-start.md', { 'src/main.ts': MAIN }),
      Browser.start(),
    ]);
  });
  afterAll(async () => {
    await browser?.close();
    await rm(folder, { recursive: true, force: true });
  });

  async function start(platform: string): Promise<ServerProcess> {
    const server = await ServerProcess.start('src/main.js', folder, { PLATFORM: platform });
    onTestFinished(() => server.end());
    await server.printed(/^listening on port \d+\n/m);
    return server;
  }

  it.each(['express', 'fastify'])('exits on Ctrl+C with a peer and alone, on %s', async (platform) => {
    const servers = await Promise.all([start(platform), start(platform)]);
    for (const server of servers) await server.printed(/\b2 node/);
    await servers[0].post('counters/lamp');
    for (const server of servers) {
      // One tab shows the route itself, and subscribes again with an EventSource, which reconnects.
      const page = await browser.open();
      const url = `http://127.0.0.1:${server.port}/counters/lamp`;
      await page.show(url, `document.body.innerText.includes('{"total":1}')`);
      await page.evaluate(
        `new Promise((resolve) => (new EventSource('${url}').onmessage = () => resolve()))`,
      );
      const exit = server.end('SIGINT').then(() => 'exited');
      expect(await Promise.race([exit, sleep(PROMPT_EXIT_MS, 'still running')])).toBe('exited');
      // The second node may have warned, correctly, that it's the last one.
      expect(server.problems.filter((line) => !line.includes('left to hold replicas'))).toEqual([]);
    }
  });
});
