// Runs the client in Chromium, with three processes behind nginx, through crashes, lost connections, a deploy, and a logout.
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { describe, it, type TestContext } from 'vitest';
import { freePort } from '../../support/free-port.js';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { Browser, hasBrowser, type Page } from '../dashboard/support/browser.js';
import { DatabaseServer, whyNoServer } from '../stores/support/database-server.js';
import type { AppProcess } from '../support/app-process.js';
import { type AppEnvironment, AppSwarm } from '../support/app-swarm.js';
import { PROMPT_EXIT_MS } from '../realtime/support/prompt-exit.js';
import { hasNginx, startNginx } from './support/nginx.js';
import { Relay } from './support/relay.js';

const HOUR_MS = 3_600_000;

interface Visitor {
  readonly page: Page;
  readonly network: Relay;
}

async function pageScript(): Promise<string> {
  const input = fileURLToPath(new URL('support/page.js', import.meta.url));
  return (await (await rolldown({ input, platform: 'browser' })).generate()).output[0].code;
}

async function surviveBadDays({ expect, onTestFinished, annotate }: TestContext, env: AppEnvironment) {
  const swarm = new AppSwarm({ app: 'room.app', env });
  onTestFinished(() => swarm.end());
  const ports = [await freePort(), await freePort(), await freePort()];
  const nodes: AppProcess[] = [];
  const start = async (index: number) => {
    const KIND = index === 1 ? 'fastify' : 'express';
    nodes[index] = await swarm.add({ HTTP_PORT: String(ports[index]), KIND });
    await nodes[index].ask('ready', 3);
  };
  await Promise.all(ports.map((_, index) => start(index)));
  const status = () => swarm.apps[0]!.ask<{ node: string; visits: string[] }>('ask', 'status');
  const hostIndex = async () => {
    const { node } = await status();
    return nodes.findIndex((app) => app.node === node);
  };

  const nginx = await startNginx(ports, await pageScript());
  onTestFinished(() => nginx.close());
  const browser = await Browser.start();
  onTestFinished(() => browser.close());
  async function visit(user: string, index: number, tokenMs = HOUR_MS): Promise<Visitor> {
    const network = await Relay.start(nginx.ports[index]!);
    onTestFinished(() => network.close());
    const page = await browser.open();
    // Chromium throttles the timers of a page without the focus.
    await page.send('Emulation.setFocusEmulationEnabled', { enabled: true });
    await page.show(`http://127.0.0.1:${network.port}/#${user},${tokenMs}`, `'${user}' in visitor.data`);
    return { page, network };
  }

  const host = await hostIndex();
  const [first, second] = [0, 1, 2].filter((index) => index !== host) as [number, number];
  const [carol, dave, erin] = [
    await visit('carol', first),
    await visit('dave', second),
    await visit('erin', host),
  ];
  const alice = await visit('alice', first);
  const bob = await visit('bob', second, 20_000);
  const talkers = [alice, bob];

  /** Each list that the talkers should have seen. Any other one is a flicker. */
  const lists = ['alice,bob,carol,dave,erin'];
  const seeLatestList = () =>
    Promise.all(talkers.map(({ page }) => page.until(`visitor.lists.at(-1) === '${lists.at(-1)}'`, 90_000)));
  async function seeLeave(user: string, since: number, cause: string): Promise<void> {
    lists.push(lists.at(-1)!.replace(`,${user}`, ''));
    await seeLatestList();
    await annotate(`A member left ${Math.round(performance.now() - since)} ms after ${cause}`);
  }
  let moves = 0;
  async function seeCursorMove(): Promise<void> {
    await alice.page.evaluate(`visitor.seat.update(${++moves})`);
    await bob.page.until(`visitor.data.alice === ${moves}`);
  }
  const goOffline = ({ network }: Visitor) => {
    network.isOffline = true;
    void network.silence();
    return performance.now();
  };
  await seeLatestList();
  for (const { page } of talkers)
    await page.evaluate('visitor.lists.splice(0, visitor.lists.length - 1), visitor.talk()');

  // Dave's network is gone for good. Alice reconnects long before her first socket times out.
  const daveWentAt = goOffline(dave);
  const oldSocketClosed = alice.network.silence();
  await seeCursorMove();

  // The worker's node is also Erin's gateway.
  const erinWentAt = goOffline(erin);
  await swarm.kill(nodes[host]!);
  await seeLeave('erin', erinWentAt, "a kill of its gateway, which was also the worker's node");
  await start(host);
  await seeCursorMove();
  await seeLeave('dave', daveWentAt, 'its socket went silent');
  await oldSocketClosed;

  // Alice's gateway crashes after it has passed on calls whose replies she didn't get.
  alice.network.losesReplies = true;
  const seen = await bob.page.evaluate<number>(
    "visitor.lines.filter((line) => line.startsWith('alice')).length",
  );
  await bob.page.until(`visitor.lines.includes('alice ${seen + 3}')`);
  const carolWentAt = goOffline(carol);
  await swarm.kill(nodes[first]!);
  alice.network.losesReplies = false;
  expect(alice.network.lostReplies).toBeGreaterThan(0);
  await seeLeave('carol', carolWentAt, 'a kill of its gateway');
  await start(first);

  for (const index of [0, 1, 2]) {
    const { tookMs } = await swarm.terminate(nodes[index]!);
    await annotate(`A node exited ${Math.round(tookMs)} ms after SIGTERM`);
    expect(tookMs).toBeLessThan(PROMPT_EXIT_MS);
    await start(index);
    await seeCursorMove();
  }

  const frank = await visit('frank', second);
  lists.push('alice,bob,frank');
  await seeLatestList();
  const frankWentAt = performance.now();
  await frank.page.send('Page.close');
  await seeLeave('frank', frankWentAt, 'its tab was closed');

  const replies = await Promise.all(talkers.map(({ page }) => page.evaluate<unknown[]>('visitor.stop()')));
  const lines = await swarm.apps[0]!.ask<string[]>('ask', 'all');
  for (const [index, user] of ['alice', 'bob'].entries()) {
    const { page } = talkers[index]!;
    const sent = replies[index]!.map((_, call) => `${user} ${call}`);
    expect(lines.filter((line) => line.startsWith(user))).toEqual(sent);
    expect(replies[index]).toEqual(sent.map((line) => lines.indexOf(line)));
    await expect.poll(() => page.evaluate('visitor.lines')).toEqual(lines);
    expect(await page.evaluate('visitor')).toMatchObject({ lists, errors: [] });
  }
  await annotate(`${lines.length} calls`);

  expect(await bob.page.evaluate('visitor.tokens')).toBeGreaterThan(3);
  await bob.page.evaluate('visitor.isLoggedOut = true');
  await bob.page.until("visitor.errors.join() === '401,401'");
  await alice.page.until("visitor.lists.at(-1) === 'alice'");
  const visits = [
    '+carol',
    '+dave',
    '+erin',
    '+alice',
    '+bob',
    '-erin',
    '-dave',
    '-carol',
    '+frank',
    '-frank',
    '-bob',
  ];
  await expect.poll(async () => (await status()).visits.toSorted()).toEqual(visits.toSorted());
}

async function followPageLife({ expect, onTestFinished }: TestContext) {
  const swarm = new AppSwarm({ app: 'room.app', env: {} });
  onTestFinished(() => swarm.end());
  const port = await freePort();
  const node = await swarm.add({ HTTP_PORT: String(port) });
  const visits = () =>
    expect.poll(async () => (await node.ask<{ visits: string[] }>('ask', 'status')).visits.join(''));
  const nginx = await startNginx([port], await pageScript());
  const [network, browser] = [await Relay.start(nginx.ports[0]!), await Browser.start()];
  for (const part of [nginx, network, browser]) onTestFinished(() => part.close());
  const page = await browser.open();
  await page.show(`http://127.0.0.1:${network.port}/#ann,${HOUR_MS}`, "'ann' in visitor.data");
  await page.evaluate(`
    room.live('all').subscribe((all) => (window.all = all));
    window.states = [];
    client.status.subscribe(({ state }) => state === states.at(-1) || states.push(state));
    addEventListener('pagehide', () => room.call('say', 'goodbye'));
    window.say = async (text) => (await room.call('say', text)) === all.length - 1;
    undefined`);

  // These exceed the pacer's window, so they also need the browser's pongs.
  for (const letter of 'abcd') expect(await page.evaluate(`say('${letter}'.repeat(40_000))`)).toBe(true);
  const { bytesDown } = network;
  expect(await page.evaluate("say('short')")).toBe(true);
  expect(network.bytesDown - bytesDown).toBeLessThan(1_000);

  network.reload();
  await page.until('states.length === 3');
  expect(await page.evaluate("say('reloaded')")).toBe(true);
  await visits().toBe('+ann');

  await page.evaluate("location.assign('/elsewhere')");
  await visits().toBe('+ann-ann');
  expect(await node.ask('ask', 'all')).toContain('ann goodbye');
  await page.evaluate('history.back()');
  await visits().toBe('+ann-ann+ann');
  // The page came from the cache, so it still has its variables.
  await page.until('states.length === 5');

  // A late notice from the old network would count as the reply to the client's probe.
  await page.evaluate("say('back')");
  await page.until("all.at(-1) === 'ann back'");
  void network.silence();
  for (const offline of [true, false]) {
    await page.send('Network.emulateNetworkConditions', {
      offline,
      latency: 0,
      downloadThroughput: -1,
      uploadThroughput: -1,
    });
    await page.until(`navigator.onLine === ${!offline}`);
  }
  // Silence alone would take 35 seconds.
  await page.until('states.length === 7', 30_000);
  expect(await page.evaluate("say('moved')")).toBe(true);
  await visits().toBe('+ann-ann+ann');
}

describe.runIf(process.env['CI'] === 'true' || (hasBrowser() && hasNginx()))(
  'applies each call once and in order, and shows members without a flicker',
  { timeout: 480_000 },
  () => {
    it.concurrent('on replicas', (context) => surviveBadDays(context, {}));

    it.concurrent("with patches, a proxy's reload, a new network, and the Back button", followPageLife);

    it.runIf(RUNS_ALL_COMBINATIONS && whyNoServer('postgres') === undefined).concurrent(
      'on PostgreSQL',
      async (context) => {
        const server = await DatabaseServer.postgres();
        context.onTestFinished(() => server.end());
        await surviveBadDays(context, { DATABASE: `postgres:${server.port}` });
      },
    );
  },
);
