// Runs `npm run demo:live` as its README describes, with the sample's page in Chromium.
import { randomUUID } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { createClient, type RemoteWorker, type SwarmClientError } from '../../../lib/client/index.js';
import { waitUntil } from '../../support/wait-until.js';
import { Browser, hasBrowser, type Page } from '../dashboard/support/browser.js';
import { Demo, expectAccessible, post, shows } from '../support/demo.js';

const LOT = { title: 'Lamp', startingPrice: 10, seconds: 600 };

/** Runs before the page's own scripts. Records its connections, the snapshots of its feed, and each list of visitors. */
const RECORDER = `window.recorded = [];
  window.visitorLists = [];
  window.WebSocket = class extends WebSocket {
    constructor(url) {
      super(url);
      for (const type of ['open', 'close']) this.addEventListener(type, () => recorded.push(type));
      this.addEventListener('message', ({ data }) => {
        for (const [id, , item] of JSON.parse(data))
          if (id === this.feed && item?.type === 'snapshot') recorded.push('snapshot');
      });
    }
    send(frame) {
      const [kind, id] = JSON.parse(frame);
      if (kind === 'feed') this.feed = id;
      super.send(frame);
    }
  };
  addEventListener('DOMContentLoaded', () => {
    const list = document.getElementById('visitors');
    const record = () => visitorLists.push([...list.children].map(({ textContent }) => textContent).sort().join());
    new MutationObserver(record).observe(list, { childList: true });
  });`;
/** A page expression that returns the bids on the page, oldest first. */
const BIDS = `[...document.querySelectorAll('#bids li')].reverse().map(({ children: [bidder, amount] }) =>
  ({ bidder: bidder.textContent, amount: Number(amount.textContent.replace(/\\D/g, '')) }))`;

interface Bid {
  readonly bidder: string;
  readonly amount: number;
}

/** Uses an auction like its page does, but from this process. */
function connect(origin: string, id: string): RemoteWorker {
  const client = createClient({ url: `${origin.replace('http', 'ws')}/swarm`, WebSocket });
  onTestFinished(() => client.close());
  return client.worker(`${origin}/auctions/${id}/ticket?guest=test`);
}

function statusOf(call: Promise<unknown>): Promise<{ status: number }> {
  return call.then(
    () => ({ status: 200 }),
    ({ status }: SwarmClientError) => ({ status }),
  );
}

const listsVisitors = (page: Page, names: string) => page.until(`visitorLists.at(-1) === '${names}'`);

async function fillIn(page: Page, fields: Partial<Bid>): Promise<void> {
  for (const [id, value] of Object.entries(fields)) {
    await page.evaluate(`document.getElementById('${id}').focus(), document.activeElement.select()`);
    await page.type(String(value));
  }
}

async function placeBid(page: Page, bid: Bid): Promise<void> {
  await fillIn(page, bid);
  await page.click('Place bid');
}

describe.skipIf(!hasBrowser())('the live auction demo', () => {
  let demo: Demo;
  let browser: Browser;
  /** The URLs of the two nodes that don't host the demo's auction. */
  let first: string;
  let second: string;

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
    demo = new Demo('04-live-auction');
    browser = await Browser.start();
    [first = '', second = ''] = (await demo.nodes(3)).others.map(({ url }) => url);
  });

  afterAll(async () => {
    await demo?.close();
    await browser?.close();
  });

  it('rejects invalid input, and keeps the auction unchanged', async () => {
    const id = await openAuction();
    const auction = `${first}/auctions/${id}`;
    const bids = [undefined, {}, [], { bidder: ' ', amount: 20 }, { bidder: 'a'.repeat(31), amount: 20 }];
    const amounts = ['20', 20.5, -20, 1e21, null].map((amount) => ({ bidder: 'Ada', amount }));
    const worker = connect(first, id);
    const responses = await Promise.all([
      ...[...bids, ...amounts].map((bid) => statusOf(worker.call('bid', bid))),
      post(`${auction}/ticket`, {}),
      post(`${first}/auctions/other`, { ...LOT, seconds: 0 }),
      fetch(`${first}/auctions/a%00b`),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 400));
    expect(await statusOf(worker.call('close'))).toEqual({ status: 403 });
    expect((await post(auction, { ...LOT, title: 'Vase' })).status).toBe(409);
    expect(await (await fetch(auction)).json()).toMatchObject({ title: 'Lamp', minimumBid: 10 });
  });

  it('responds with 404 for an unknown auction, and offers to start one', async () => {
    const auction = `${first}/auctions/unknown`;
    const responses = await Promise.all([
      fetch(auction),
      statusOf(connect(first, 'unknown').call('bid', { bidder: 'Ada', amount: 20 })),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([404, 404]);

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

  it('lists the visitors by the names that they type, until they leave', async () => {
    const id = await openAuction();
    const [one, two] = [await visit(`${first}/#${id}`), await visit(`${second}/#${id}`)];
    await one.until('/^Guest .+,Guest /.test(visitorLists.at(-1))');
    await fillIn(one, { bidder: '<b>Ada</b>' });
    await fillIn(two, { bidder: 'Bo' });
    await listsVisitors(one, '<b>Ada</b> (you),Bo');
    await listsVisitors(two, '<b>Ada</b>,Bo (you)');
    await two.send('Page.navigate', { url: 'about:blank' });
    await listsVisitors(one, '<b>Ada</b> (you)');
  });

  it('is accessible and fits the screen in both color schemes', async () => {
    const id = await openAuction({ ...LOT, title: 'W'.repeat(80) });
    const auction = connect(first, id);
    auction.enter('W'.repeat(30));
    await auction.call('bid', { bidder: 'W'.repeat(30), amount: 1e9 });
    const page = await visit(
      `${first}/#${id}`,
      `${BIDS}.length && document.getElementById('title').innerText && visitorLists.at(-1).includes('you')`,
    );
    await expectAccessible(page);
  });

  it('closes the auction on time, and rejects later bids', async () => {
    const id = await openAuction({ ...LOT, seconds: 20 });
    const auction = connect(first, id);
    await auction.call('bid', { bidder: 'Ada', amount: 20 });
    const page = await visit(`${second}/#${id}`);
    expect(await page.text('#leader')).toBe('Highest bid by Ada');
    await shows(page, 'leader', 'Sold to Ada');
    expect(await page.text('#clock')).toBe('Closed');
    const late = auction.call('bid', { bidder: 'Bo', amount: 30 });
    await expect(late).rejects.toMatchObject({ status: 409, message: 'The auction has closed' });
  });

  it("keeps the connection and the visitors, and applies every bid once, when the auction's node is killed", async () => {
    const { host } = await demo.nodes(3);
    const pages = [await visit(`${first}/`), await visit(`${second}/`)];
    for (const page of pages) {
      await shows(page, 'host', host.name);
      await page.until("recorded.includes('snapshot')");
    }
    await fillIn(pages[0]!, { bidder: 'Bo' });
    await fillIn(pages[1]!, { bidder: 'Ada' });
    await listsVisitors(pages[0]!, 'Ada,Bo (you)');
    await pages[0]!.evaluate('visitorLists.length = 0');

    const acknowledged: Bid[] = [];
    let amount = 100;
    async function bidUntil(count: number, url: string): Promise<void> {
      const auction = connect(url, 'typewriter');
      while (acknowledged.length < count) {
        const bid = { bidder: `Bidder ${amount}`, amount: (amount = Math.ceil(amount * 1.02)) };
        const { status } = await statusOf(auction.call('bid', bid));
        // A bid that another bid overtook gets a 409.
        expect([200, 409]).toContain(status);
        if (status === 200) acknowledged.push(bid);
        // The other bidder has a request in flight at this moment.
        if (status === 200 && acknowledged.length === 40) process.kill(host.pid, 'SIGKILL');
      }
    }
    await Promise.all([bidUntil(80, first), bidUntil(80, second)]);
    const last = { bidder: 'Ada', amount: amount * 2 };
    await placeBid(pages[1]!, last);
    const expected = [...acknowledged.sort((a, b) => a.amount - b.amount), last];

    const { host: successor } = await demo.nodes(2);
    expect(successor.name).not.toBe(host.name);
    const fresh = await visit(`${first}/`, `${BIDS}.at(-1).bidder === 'Ada'`);
    const history = await fresh.evaluate<Bid[]>(BIDS);
    expect(history).toEqual(expected);
    for (const page of pages) {
      await shows(page, 'host', successor.name);
      await shows(page, 'leader', 'Highest bid by Ada');
      await page.until(`${BIDS}.at(-1).bidder === 'Ada'`);
      expect(await page.evaluate(BIDS)).toEqual(history);
      const recorded = await page.evaluate<string[]>('recorded');
      expect(recorded.join(' ')).toMatch(/^open snapshot( snapshot)+$/);
      expect(page.complaints).toEqual([]);
    }
    await pages[0]!.until("visitorLists.at(-1).includes('Guest')");
    const lists = await pages[0]!.evaluate<string[]>('visitorLists');
    expect(lists.filter((list) => !list.startsWith('Ada,Bo (you)'))).toEqual([]);
  });

  it('stops its processes and deletes its files on Ctrl+C', async () => {
    expect(readdirSync(demo.folder)).not.toEqual([]);
    await demo.interrupt();
    expect(readdirSync(demo.folder)).toEqual([]);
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
