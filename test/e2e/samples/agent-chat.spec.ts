// Runs `npm run demo:agent` as its README describes, with the sample's page in Chromium.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Browser, hasBrowser, type Page } from '../dashboard/support/browser.js';
import { Demo, type DemoNode, expectAccessible, post, shows } from '../support/demo.js';

const STAND_IN = new URL('../../../sample/06-agent-chat/src/agent/stand-in-model.ts', import.meta.url);
/** The stand-in's long answer. Importing it would need the sample's dependencies. */
const [, ANSWER] = /EXPLANATION = `(.+?)`/s.exec(readFileSync(STAND_IN, 'utf8')) ?? [];
const EMAIL = 'Email the team, and check the weather';
const PROPOSAL = "I'll check the weather while you review this email.";
const WEATHER = ['Sunny in Lisbon', 'Sunny in Oslo'];

/** Page expressions. */
const PARAGRAPHS = "[...document.querySelectorAll('#messages p')].map(({ textContent }) => textContent)";
const TITLES = "[...document.querySelectorAll('#conversations a')].map(({ textContent }) => textContent)";
const IS_LIVE = "document.querySelector('#connection.live')";
const IS_IDLE = "document.querySelector('#send:enabled')";
/** The email comes first, so the other tools can have finished only if they run in parallel with it. */
const AWAITS_APPROVAL = `document.querySelector('.choices') && ${PARAGRAPHS}.slice(-2).join() === '${WEATHER.join()}'`;

async function ask(page: Page, text: string): Promise<void> {
  await page.until(IS_IDLE);
  await page.evaluate("document.getElementById('text').focus()");
  await page.type(text);
  await page.press('Enter');
}

/** Waits until the page has this many finished answers, and returns its paragraphs. */
async function finished(page: Page, answers: number): Promise<string[]> {
  await page.until(`document.querySelectorAll('.assistant:not(.open)').length === ${answers} && ${IS_IDLE}`);
  return page.evaluate(PARAGRAPHS);
}

/** Reads an answer's stream, and returns its number of model calls. Calls `interrupt` once a few words have arrived. */
async function modelCalls(answer: Response, interrupt: () => void): Promise<number> {
  let events = '';
  const count = (type: string) => events.split(`"type":"${type}"`).length - 1;
  for await (const text of answer.body!.pipeThrough(new TextDecoderStream())) {
    const wasEarly = count('text-delta') < 5;
    events += text;
    if (wasEarly && count('text-delta') >= 5) interrupt();
  }
  expect(events).toContain('"ending":"done"');
  return count('text-start'); // Each call of the stand-in starts one text.
}

/** Stands in for a load balancer. Returns the URL of a proxy that sends each new connection to `target()`. */
async function balance(target: () => DemoNode): Promise<string> {
  const server = createServer((client) => {
    const node = connect(Number(new URL(target().url).port), '127.0.0.1');
    // If either side fails, this destroys both, which is all that a proxy has to do.
    pipeline(client, node, client, () => undefined);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe.skipIf(!hasBrowser())('the agent chat demo', () => {
  let demo: Demo;
  let browser: Browser;
  let first: DemoNode;
  let second: DemoNode;

  async function visit(url: string): Promise<Page> {
    const page = await browser.open();
    onTestFinished(() => page.send('Page.close').then(() => undefined));
    await page.show(url, IS_LIVE);
    return page;
  }

  /**
   * Opens two tabs, one of which the conversation's host serves. During an answer, signals that host and reloads the
   * other tab. Returns the number of model calls.
   */
  async function interrupt(signal: NodeJS.Signals, nodes: number, expected: unknown[]): Promise<number> {
    const { host, others } = await demo.nodes(nodes);
    const survivor = others[0]!;
    let target = host;
    const [one, two] = await Promise.all([
      visit(`${survivor.url}/`),
      visit(`${await balance(() => target)}/`),
    ]);
    await shows(two, 'host', host.name);
    // The test asks and signals by itself, because a slow browser could let the answer end first.
    let reloaded: Promise<void> | undefined;
    const calls = await modelCalls(await post(`${survivor.url}/api/chats/first`, { text: signal }), () => {
      target = survivor;
      process.kill(host.pid, signal);
      reloaded = one.show(`${survivor.url}/`, IS_LIVE);
    });
    await reloaded;

    const { host: successor } = await demo.nodes(nodes - 1);
    for (const page of [one, two]) {
      expect(await finished(page, expected.length / 2)).toEqual(expected);
      await shows(page, 'host', successor.name);
    }
    expect(one.complaints).toEqual([]);
    expect(two.complaints.filter((complaint) => !complaint.includes('"source":"network"'))).toEqual([]);
    return calls;
  }

  beforeAll(async () => {
    demo = new Demo('06-agent-chat');
    browser = await Browser.start();
    [first, second] = (await demo.nodes(3)).others as [DemoNode, DemoNode];
  });

  afterAll(async () => {
    await demo?.close();
    await browser?.close();
  });

  it('rejects invalid input, a second question, and a decision that nobody asked for', async () => {
    const url = `${first.url}/api/chats/${randomUUID()}`;
    const responses = await Promise.all([
      ...[undefined, ' ', 7, 'a'.repeat(4_001)].map((text) => post(url, { text })),
      post(`${url}/decisions`, { approvalId: 'unknown', isApproved: 'perhaps' }),
      fetch(`${url}:two/stream`),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 400));
    // This answer waits for an approval, so it's still in progress however long the requests take.
    const answer = await post(url, { text: 'Send an email' });
    expect((await post(url, { text: 'Hello' })).status).toBe(409);
    expect((await post(`${url}/decisions`, { approvalId: 'unknown', isApproved: true })).status).toBe(409);
    await post(`${url}/stop`, {});
    expect(await answer.text()).toContain('"ending":"stopped"');
  });

  it('stops an answer, and keeps its words', async () => {
    const page = await visit(`${first.url}/#${randomUUID()}`);
    await page.evaluate(`new MutationObserver((_, observer) => {
      if (!document.querySelector('.assistant > p:not(:empty)')) return;
      observer.disconnect();
      document.querySelector('form button').click();
    }).observe(document.body, { childList: true, subtree: true })`);
    await ask(page, '<b>Hello</b>');
    const [question, stopped] = await finished(page, 1);
    expect(question).toBe('<b>Hello</b>');
    expect(await page.text('.stopped')).toMatch(/^I'm/);

    // If the first answer were still running, its words would be mixed into this one.
    await ask(page, EMAIL);
    await page.until(AWAITS_APPROVAL);
    await page.click('Stop');
    const paragraphs = [question, stopped, EMAIL, PROPOSAL, 'Stopped before a result arrived', ...WEATHER];
    expect(await finished(page, 2)).toEqual(paragraphs);

    // The SDK would reject a prompt that still had the call without a result.
    await ask(page, 'Another email');
    await page.until("document.querySelector('.choices')");
    expect(page.complaints).toEqual([]);
  });

  it('lists the conversation with the latest question first, and is accessible', async () => {
    const page = await visit(`${first.url}/#${randomUUID()}`);
    const long = `Email ${'W'.repeat(74)}`;
    const startsWith = (...titles: string[]) =>
      page.until(`${TITLES}.slice(0, 2).join() === ${JSON.stringify(titles.join())}`);
    await page.click(EMAIL);
    await page.until(AWAITS_APPROVAL);
    await page.click('Decline');
    const summary = `No result from sendEmail. ${WEATHER.join('. ')}.`;
    expect(await finished(page, 1)).toEqual([EMAIL, PROPOSAL, 'Not approved', ...WEATHER, summary]);

    await (await post(`${second.url}/api/chats/${randomUUID()}`, { text: long })).body?.cancel();
    await startsWith(long, EMAIL);
    await ask(page, 'And the weather?');
    await startsWith('And the weather?', long);
    await page.click(long);
    await page.until(`${PARAGRAPHS}[0] === '${long}' && ${AWAITS_APPROVAL}`);
    await expectAccessible(page);
  });

  it('shows the same answer in two tabs through a reload and a deploy, and calls the model once', async () => {
    expect(await interrupt('SIGTERM', 3, ['SIGTERM', ANSWER])).toBe(1);
  });

  it('shows the same answer in two tabs through a reload and a kill, and keeps an approval waiting', async () => {
    const { host, others } = await demo.nodes(2);
    const { url } = others[0]!;
    let id: string;
    do id = randomUUID();
    while (!(await (await fetch(`${url}/cluster/hosts/${id}`)).text()).includes(`${host.name}@`));
    const waiting = await visit(`${url}/#${id}`);
    await ask(waiting, EMAIL);
    await waiting.until(AWAITS_APPROVAL);

    expect(await interrupt('SIGKILL', 2, ['SIGTERM', ANSWER, 'SIGKILL', ANSWER])).toBe(2);

    await waiting.click('Approve');
    const results = ['Sent to team@example.com', ...WEATHER];
    expect(await finished(waiting, 1)).toEqual([EMAIL, PROPOSAL, ...results, `${results.join('. ')}.`]);
  });
});
