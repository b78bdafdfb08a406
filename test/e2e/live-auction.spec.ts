// Runs `npm run demo:live` as its README describes, with the sample's page in Chromium.
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { waitUntil } from '../support/wait-until.js';
import { Browser, hasBrowser, type Page } from './dashboard/support/browser.js';

const DEMO = fileURLToPath(new URL('../../sample/04-live-auction/demo.mjs', import.meta.url));
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const LOT = { title: 'Lamp', startingPrice: 10, seconds: 600 };

/** Runs before the page's own scripts, and records what happens to its SSE connections. */
const RECORDER = `window.recorded = [];
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      for (const type of ['open', 'error', 'snapshot']) this.addEventListener(type, () => recorded.push(type));
    }
  };`;
/** A page expression that returns the bids on the page, oldest first. */
const BIDS = `[...document.querySelectorAll('#bids li')].reverse().map(({ children: [bidder, amount] }) =>
  ({ bidder: bidder.textContent, amount: Number(amount.textContent.replace(/\\D/g, '')) }))`;
const REPLY = "document.querySelector('.reply:last-child')";
/** Clicks the stop button as soon as the next reply shows its first words. */
const STOPPER = `new MutationObserver((_, observer) => {
    if (!${REPLY}.innerText.startsWith('You asked')) return;
    observer.disconnect();
    document.getElementById('stop').click();
  }).observe(document.getElementById('exchanges'), { childList: true, subtree: true })`;

interface Bid {
  readonly bidder: string;
  readonly amount: number;
}

const post = (url: string, body: unknown): Promise<Response> =>
  fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });

const shows = (page: Page, id: string, text: string): Promise<void> =>
  page.until(`document.getElementById('${id}').innerText === ${JSON.stringify(text)}`);

/** Types each value into the input with its ID, and clicks the button. */
async function submit(page: Page, values: object, button: string): Promise<void> {
  for (const [id, value] of Object.entries(values)) {
    await page.evaluate(`document.getElementById('${id}').focus(), document.activeElement.select()`);
    await page.type(String(value));
  }
  await page.click(button);
}

const placeBid = (page: Page, bid: Bid): Promise<void> => submit(page, bid, 'Place bid');
const ask = (page: Page, question: string): Promise<void> => submit(page, { question }, 'Ask');

describe.skipIf(!hasBrowser())('the live auction demo', () => {
  let folder: string;
  let demo: ChildProcess;
  let printed = '';
  let browser: Browser;
  /** The URLs of the two nodes that don't host the demo's auction. */
  let first: string;
  let second: string;

  const hosts = () =>
    Array.from(printed.matchAll(/(node-\d) +\S+ +\(hosts the auction\)/g), ([, name = '']) => name);

  /** Waits until the demo has printed its instructions `count` times. */
  async function instructed(count: number): Promise<void> {
    const isPrinted = () => printed.split('Press Ctrl+C').length > count;
    await waitUntil(() => isPrinted() || demo.exitCode !== null, 'the demo prints its instructions', 110_000);
    expect(isPrinted(), printed).toBe(true);
  }

  async function visit(url: string, ready = "document.getElementById('title').innerText"): Promise<Page> {
    const page = await browser.open();
    onTestFinished(() => page.send('Page.close').then(() => undefined));
    await page.send('Page.addScriptToEvaluateOnNewDocument', { source: RECORDER });
    await page.show(url, ready);
    return page;
  }

  /** Opens an auction and returns its ID. */
  async function openAuction(lot = LOT): Promise<string> {
    const id = randomUUID();
    expect((await post(`${first}/auctions/${id}`, lot)).status).toBe(201);
    return id;
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'live-auction-'));
    demo = spawn(process.execPath, [DEMO], { env: { ...process.env, TMPDIR: folder } });
    for (const stream of [demo.stdout, demo.stderr])
      stream?.on('data', (chunk) => (printed += String(chunk)));
    browser = await Browser.start();
    await instructed(1);
    [first = '', second = ''] = printed.match(/http:\S+$/gm) ?? [];
  });

  afterAll(async () => {
    demo?.kill('SIGINT');
    await browser?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  it('rejects invalid input, and keeps the auction unchanged', async () => {
    const auction = `${first}/auctions/${await openAuction()}`;
    const bids = [{}, [], { bidder: ' ', amount: 20 }, { bidder: 'a'.repeat(31), amount: 20 }];
    const amounts = ['20', 20.5, -20, 1e21, null].map((amount) => ({ bidder: 'Ada', amount }));
    const responses = await Promise.all([
      ...[...bids, ...amounts].map((bid) => post(`${auction}/bids`, bid)),
      fetch(`${auction}/bids`, { method: 'POST' }),
      post(`${first}/auctions/other`, { ...LOT, seconds: 0 }),
      fetch(`${first}/auctions/a%00b`),
      post(`${auction}/assistant/${randomUUID()}`, { question: '' }),
      post(`${auction}/assistant/nobody`, { question: 'Why?' }),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 400));
    expect((await post(auction, { ...LOT, title: 'Vase' })).status).toBe(409);
    expect(await (await fetch(auction)).json()).toMatchObject({ title: 'Lamp', minimumBid: 10 });
  });

  it('responds with 404 for an unknown auction, and offers to start one', async () => {
    const auction = `${first}/auctions/unknown`;
    const responses = await Promise.all([
      fetch(auction),
      fetch(`${auction}/events`),
      post(`${auction}/bids`, { bidder: 'Ada', amount: 20 }),
      fetch(`${auction}/assistant/${randomUUID()}`),
      post(`${auction}/assistant/${randomUUID()}`, { question: 'Why?' }),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([404, 404, 404, 404, 404]);

    const page = await visit(`${first}/#unknown`, "!document.getElementById('missing').hidden");
    await page.click('Start a new auction');
    await shows(page, 'leader', 'Starting price');
  });

  it("tells its visitors that an auction was deleted, and doesn't reconnect", async () => {
    const id = await openAuction();
    const page = await visit(`${first}/#${id}`, "recorded.includes('snapshot')");
    expect((await fetch(`${second}/auctions/${id}`, { method: 'DELETE' })).status).toBe(200);
    await page.until("!document.getElementById('missing').hidden");
    expect(await page.evaluate('recorded')).toEqual(['open', 'snapshot']);
    expect((await fetch(`${first}/auctions/${id}`)).status).toBe(404);
  });

  it('shows a bid in every browser, and tells the bidder if a bid is too low', async () => {
    const id = await openAuction();
    const [one, two] = [await visit(`${first}/#${id}`), await visit(`${second}/#${id}`)];
    const bid = { bidder: '<b>Ada</b>', amount: 200 };
    await placeBid(two, bid);
    for (const page of [one, two]) {
      await shows(page, 'leader', 'Highest bid by <b>Ada</b>');
      await page.until(`${BIDS}.length`);
      expect(await page.evaluate(BIDS)).toEqual([bid]);
      expect(page.complaints).toEqual([]);
    }
    await placeBid(two, { bidder: 'Bo', amount: 201 });
    await shows(two, 'error', 'The minimum bid is $202');
  });

  it('is accessible and fits the screen in both color schemes', async () => {
    const id = await openAuction({ ...LOT, title: 'W'.repeat(80) });
    await post(`${first}/auctions/${id}/bids`, { bidder: 'W'.repeat(30), amount: 1e9 });
    const page = await visit(
      `${first}/#${id}`,
      `${BIDS}.length && document.getElementById('title').innerText`,
    );
    await page.evaluate(AXE);
    for (const [width, scheme] of [
      [360, 'dark'],
      [1_200, 'light'],
    ] as const) {
      await page.size(width, 800, scheme);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
      expect(await page.evaluate('axe.run().then(({ violations }) => violations)')).toEqual([]);
    }
  });

  it('closes the auction on time, and rejects later bids', async () => {
    const id = await openAuction({ ...LOT, seconds: 20 });
    const bids = `${first}/auctions/${id}/bids`;
    expect((await post(bids, { bidder: 'Ada', amount: 20 })).status).toBe(201);
    const page = await visit(`${second}/#${id}`);
    expect(await page.text('#leader')).toBe('Highest bid by Ada');
    await shows(page, 'leader', 'Sold to Ada');
    expect(await page.text('#clock')).toBe('Closed');
    const late = await post(bids, { bidder: 'Bo', amount: 30 });
    expect(await late.json()).toMatchObject({ statusCode: 409, message: 'The auction has closed' });
  });

  it("streams the assistant's reply, and stops the worker's handler with the stop button", async () => {
    const url = `${first}/#${await openAuction()}`;
    const page = await visit(url);
    await page.until("!document.getElementById('ask').disabled");
    // The reply repeats the question word by word, so this one takes ten seconds. The page stops it at its start.
    await page.evaluate(STOPPER);
    await ask(page, 'a '.repeat(99));
    await page.until(`${REPLY}.dataset.state === 'stopped'`);
    const seen = await page.text('.reply');

    // The worker handles one question at a time, so the first handler has ended once this reply is complete.
    await ask(page, 'Should I bid?');
    await page.until(`${REPLY}.dataset.state === 'complete'`);
    const whole = await page.text('.reply:last-child');
    expect(whole).toMatch(/Bidding starts at \$10\..* wants it more\.$/);

    // After a reload, the page shows what the worker saved.
    await page.evaluate("document.getElementById('exchanges').replaceChildren()");
    await page.show(url, REPLY);
    const saved = await page.evaluate<string[][]>(
      "[...document.querySelectorAll('.reply')].map(({ dataset, innerText }) => [dataset.state, innerText])",
    );
    expect(saved).toEqual([
      ['stopped', expect.stringContaining(seen)],
      ['complete', whole],
    ]);
    expect(saved[0]?.[1]).not.toContain('wants it more');
    expect(page.complaints).toEqual([]);
  });

  it("keeps the connection and shows every acknowledged bid once when the auction's node is killed", async () => {
    const pages = [await visit(`${first}/`), await visit(`${second}/`)];
    for (const page of pages) {
      await shows(page, 'host', hosts()[0]!);
      await page.until("recorded.includes('snapshot')");
    }

    const acknowledged: Bid[] = [];
    /** Bids that failed during the crash. The auction may or may not have accepted them. */
    const uncertain: Bid[] = [];
    let amount = 100;
    async function bidUntil(count: number, url: string): Promise<void> {
      while (acknowledged.length < count) {
        const bid = { bidder: `Bidder ${amount}`, amount: (amount = Math.ceil(amount * 1.02)) };
        const { status } = await post(`${url}/auctions/typewriter/bids`, bid);
        // A bid that another bid overtook gets a 409.
        expect([201, 409, 503, 504]).toContain(status);
        if (status === 201) acknowledged.push(bid);
        if (status > 500) uncertain.push(bid);
        // The other bidder has a request in flight at this moment.
        if (status === 201 && acknowledged.length === 40)
          process.kill(Number(/kill -9 (\d+)/.exec(printed)?.[1]), 'SIGKILL');
      }
    }
    await Promise.all([bidUntil(80, first), bidUntil(80, second)]);
    const last = { bidder: 'Ada', amount: amount * 2 };
    await placeBid(pages[1]!, last);
    const expected = [...acknowledged.sort((a, b) => a.amount - b.amount), last];

    await instructed(2);
    expect(hosts()[1]).not.toBe(hosts()[0]);
    const fresh = await visit(`${first}/`, `${BIDS}.at(-1).bidder === 'Ada'`);
    const history = await fresh.evaluate<Bid[]>(BIDS);
    expect(history.filter((bid) => !uncertain.some((other) => other.amount === bid.amount))).toEqual(
      expected,
    );
    for (const page of pages) {
      await shows(page, 'host', hosts()[1]!);
      await shows(page, 'leader', 'Highest bid by Ada');
      await page.until(`${BIDS}.at(-1).bidder === 'Ada'`);
      expect(await page.evaluate(BIDS)).toEqual(history);
      const recorded = await page.evaluate<string[]>('recorded');
      expect(recorded.join(' ')).toMatch(/^open snapshot( snapshot)+$/);
      expect(page.complaints).toEqual([]);
    }
  });

  it('stops its processes and deletes its files on Ctrl+C', async () => {
    expect(readdirSync(folder)).not.toEqual([]);
    const exit = once(demo, 'exit');
    demo.kill('SIGINT');
    await exit;
    expect(readdirSync(folder)).toEqual([]);
    for (const url of [first, second]) {
      await waitUntil(
        () =>
          fetch(url).then(
            () => false,
            () => true,
          ),
        `nothing listens at ${url}`,
      );
    }
  });
});
