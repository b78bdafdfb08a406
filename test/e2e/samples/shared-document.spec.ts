// Runs `npm run demo:editor` as its README describes, with the sample's page in Chromium.
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { createClient } from '../../../lib/client/index.js';
import { Browser, hasBrowser, type Page } from '../dashboard/support/browser.js';
import { Demo, type DemoNode, expectAccessible, shows } from '../support/demo.js';

/** A page expression that returns the document's lines, without the placeholder and other people's cursors. */
const LINES = `[...document.querySelectorAll('.cm-line')].map(({ childNodes }) =>
  [...childNodes].filter((node) => node instanceof Text).map(({ data }) => data).join(''))`;
/** Runs before the page's own scripts, and counts its WebSocket connections. */
const RECORDER = `window.connections = 0;
  window.WebSocket = class extends WebSocket { number = ++connections; };`;

const hasLines = (page: Page, lines: string[]): Promise<void> =>
  page.until(`${LINES}.join('|') === ${JSON.stringify(lines.join('|'))}`);

describe.skipIf(!hasBrowser())('the shared document demo', () => {
  let demo: Demo;
  let browser: Browser;
  let host: DemoNode;
  let first: DemoNode;
  let second: DemoNode;

  async function visit(url: string): Promise<Page> {
    const page = await browser.open();
    await page.send('Page.addScriptToEvaluateOnNewDocument', { source: RECORDER });
    await page.send('Emulation.setFocusEmulationEnabled', { enabled: true });
    await page.show(url, "document.getElementById('updates').innerText !== '…'");
    await shows(page, 'connection', 'Live');
    return page;
  }

  beforeAll(async () => {
    demo = new Demo('05-shared-document');
    browser = await Browser.start();
    const nodes = await demo.nodes(3);
    host = nodes.host;
    [first, second] = nodes.others as [DemoNode, DemoNode];
  });

  afterAll(async () => {
    await demo?.close();
    await browser?.close();
  });

  it.each([
    ['a malformed update', 'other', Uint8Array.of(9, 9, 9)],
    ['an update of another type', 'other', [0, 0]],
    ['an invalid ID', 'a%20b', Uint8Array.of(0, 0)],
  ])('refuses %s, and saves nothing', async (_, id, update) => {
    const client = createClient({ url: `${first.url}/swarm`, WebSocket });
    onTestFinished(() => client.close());
    const document = client.worker(`${first.url}/documents/${id}/ticket?guest=1`);
    await expect(document.call('edit', update)).rejects.toMatchObject({ status: 400 });
    expect(await (await fetch(`${second.url}/documents/other`)).json()).toMatchObject({ updates: 0 });
  });

  it('refuses a page from another origin', async () => {
    const socket = new WebSocket(`${first.url}/swarm`, { origin: 'https://elsewhere.example' });
    const [frame] = await once(socket, 'message');
    expect(JSON.parse(String(frame))).toMatchObject([[0, 'error', { status: 403 }]]);
  });

  it('shows who else is on the page, and is accessible', async () => {
    const [one, two] = [await visit(`${first.url}/#people`), await visit(`${second.url}/#people`)];
    for (const page of [one, two]) await page.until("document.querySelectorAll('#people li').length === 2");
    await one.type('W'.repeat(200));
    await hasLines(two, ['W'.repeat(200)]);
    await two.until("document.querySelector('.cm-ySelectionCaret')");
    await expectAccessible(two);
    await two.send('Page.navigate', { url: 'about:blank' });
    await one.until("document.querySelectorAll('#people li').length === 1");
    for (const page of [one, two]) await page.send('Page.close');
  });

  it("ends up with the same, complete text in two windows that type while the document's node is killed", async () => {
    const [one, two] = [await visit(`${first.url}/`), await visit(`${second.url}/`)];
    await shows(one, 'host', host.name);
    // The first window types in the second line, and the second window in the first.
    await one.type('a');
    await one.press('Enter');
    await one.type('b');
    await hasLines(two, ['a', 'b']);
    await two.press('End', { windowsVirtualKeyCode: 35 });

    const words = Array.from({ length: 130 }, (_, index) => `,${index}`);
    await Promise.all(
      [one, two].map(async (page) => {
        for (const word of words) {
          await page.type(word);
          if (page === one && word === ',60') process.kill(host.pid, 'SIGKILL');
        }
      }),
    );

    const expected = ['a', 'b'].map((start) => start + words.join(''));
    const { host: successor, others } = await demo.nodes(2);
    for (const page of [one, two]) {
      await hasLines(page, expected);
      await shows(page, 'host', successor.name);
      expect(await page.evaluate('connections')).toBe(1);
      expect(page.complaints).toEqual([]);
    }

    // An open window would repair a loss, so close both, and read the compacted list from its replica.
    for (const page of [one, two]) await page.send('Page.close');
    process.kill(successor.pid, 'SIGKILL');
    await demo.nodes(1);
    const fresh = await visit(`${others[0]!.url}/`);
    await hasLines(fresh, expected);
    await shows(fresh, 'host', others[0]!.name);
    expect(Number(await fresh.text('#updates'))).toBeLessThanOrEqual(200);
  });
});
