// Runs `npm run demo:agent` as its README describes, with the sample's page in Chromium.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Browser, hasBrowser, type Page } from '../dashboard/support/browser.js';
import { Demo, type DemoNode, expectAccessible, post, shows } from '../support/demo.js';

const STAND_IN = new URL('../../../sample/06-agent-chat/src/agent/stand-in-model.ts', import.meta.url);

/** Page expressions. */
const MESSAGES = "[...document.querySelectorAll('#messages p')].map(({ textContent }) => textContent)";
const TITLES = "[...document.querySelectorAll('#conversations a')].map(({ textContent }) => textContent)";
const DRAFT = "document.getElementById('draft').textContent";
const IS_IDLE = "document.getElementById('stop').hidden";
/** Runs before the page's own scripts, and records each snapshot's draft beside the one that it replaces. */
const RECORDER = `window.snapshots = [];
  window.EventSource = class extends EventSource {
    constructor(url) {
      super(url);
      this.addEventListener('snapshot', ({ data }) => snapshots.push({ shown: ${DRAFT}, draft: JSON.parse(data).draft }));
    }
  };`;

/** The stand-in's long answer. Importing it would need the sample's dependencies. */
const [, ANSWER] = /EXPLANATION = `(.+?)`/s.exec(readFileSync(STAND_IN, 'utf8')) ?? [];
const PROPOSAL = "Here's a draft. I'll send it once you approve.";

async function ask(page: Page, text: string): Promise<void> {
  await page.until(IS_IDLE);
  await page.evaluate("document.getElementById('text').focus()");
  await page.type(text);
  await page.press('Enter');
}

/** Waits until the page has this many messages and no answer is in progress, and returns the messages. */
async function finished(page: Page, count: number): Promise<string[]> {
  await page.until(`${MESSAGES}.length >= ${count} && ${IS_IDLE}`);
  return page.evaluate(MESSAGES);
}

describe.skipIf(!hasBrowser())('the agent chat demo', () => {
  let demo: Demo;
  let browser: Browser;
  let host: DemoNode;
  let first: DemoNode;
  let second: DemoNode;

  async function visit(url: string): Promise<Page> {
    const page = await browser.open();
    onTestFinished(() => page.send('Page.close').then(() => undefined));
    await page.send('Page.addScriptToEvaluateOnNewDocument', { source: RECORDER });
    await page.show(url, "document.getElementById('model').innerText === 'stand-in'");
    return page;
  }

  beforeAll(async () => {
    demo = new Demo('06-agent-chat');
    browser = await Browser.start();
    const nodes = await demo.nodes(3);
    host = nodes.host;
    [first, second] = nodes.others as [DemoNode, DemoNode];
  });

  afterAll(async () => {
    await demo?.close();
    await browser?.close();
  });

  it('rejects invalid input, a second question, and a decision about an unknown call', async () => {
    const url = `${first.url}/users/other/conversations/one`;
    const responses = await Promise.all([
      ...[undefined, ' ', 7, 'a'.repeat(4_001)].map((text) => post(`${url}/messages`, { text })),
      post(`${url}/calls/unknown`, { isApproved: 'perhaps' }),
      fetch(`${url}:two`),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 400));
    // This answer waits for an approval, so it's still in progress however long the requests take.
    expect((await post(`${url}/messages`, { text: 'Send an email' })).status).toBe(201);
    expect((await post(`${url}/messages`, { text: 'Hello' })).status).toBe(409);
    expect((await post(`${url}/calls/unknown`, { isApproved: true })).status).toBe(409);
  });

  it('stops an answer, and keeps its words', async () => {
    const page = await visit(`${first.url}/#${randomUUID()}`);
    expect(await page.text('#stand-in')).toContain('stand-in for a language model');
    await page.evaluate(`new MutationObserver((_, observer) => {
      if (!${DRAFT}) return;
      observer.disconnect();
      document.getElementById('stop').click();
    }).observe(document.getElementById('draft'), { childList: true })`);
    await ask(page, '<b>Hello</b>');
    const [question, stopped] = await finished(page, 2);
    expect(question).toBe('<b>Hello</b>');
    expect(await page.text('.stopped')).toMatch(/^I'm/);

    // If the first answer were still running, its words would be mixed into this one.
    await ask(page, 'Send an email');
    await page.until("document.querySelector('.choices')");
    await page.click('Stop');
    expect(await finished(page, 5)).toEqual([
      question,
      stopped,
      'Send an email',
      PROPOSAL,
      'Stopped before a result arrived',
    ]);
    expect(page.complaints).toEqual([]);
  });

  it('lists the conversation with the latest question first, and is accessible', async () => {
    const page = await visit(`${first.url}/#${randomUUID()}`);
    const other = `${second.url}/users/guest/conversations/${randomUUID()}`;
    const [older, newer] = ['Email the team about lunch', `Email ${'W'.repeat(74)}`];
    const startsWith = (...titles: string[]) =>
      page.until(`${TITLES}.slice(0, 2).join() === ${JSON.stringify(titles.join())}`);
    await page.click(older);
    await page.click('Decline');
    expect((await finished(page, 4)).slice(2)).toEqual(['Not approved', "Okay, I didn't send it."]);
    await post(`${other}/messages`, { text: newer });
    await startsWith(newer, older);
    await ask(page, newer);
    await startsWith(older, newer);
    await page.until("document.querySelector('.choices')");
    await expectAccessible(page);
  });

  it('ends up with the same, complete answer in two tabs through a reload and a kill', async () => {
    const [one, two] = [await visit(`${first.url}/`), await visit(`${second.url}/`)];
    await shows(two, 'host', host.name);
    await ask(one, 'Why?');
    await two.until(DRAFT);
    // Waiting for the reload could let the answer end before the kill.
    await one.evaluate('window.isOld = true');
    await one.send('Page.reload');
    process.kill(host.pid, 'SIGKILL');
    await one.until('!window.isOld');

    const { host: successor } = await demo.nodes(2);
    for (const page of [one, two]) {
      expect(await finished(page, 2)).toEqual(['Why?', ANSWER]);
      await shows(page, 'host', successor.name);
      expect(page.complaints).toEqual([]);
    }
    // The new host continued from a draft that had every word on the page.
    const { shown, draft } = await two.evaluate<{ shown: string; draft: string }>('snapshots.at(-1)');
    expect(shown).toMatch(/^I'm/);
    expect((draft || ANSWER)?.slice(0, shown.length)).toBe(shown);
  });

  it('keeps a tool call waiting through a deploy, and runs it after the approval', async () => {
    const { host: leaving, others } = await demo.nodes(2);
    const page = await visit(`${others[0]!.url}/`);
    await ask(page, 'Send an email');
    await page.until("document.querySelector('.choices')");
    process.kill(leaving.pid, 'SIGTERM');
    await shows(page, 'host', others[0]!.name);
    await page.click('Approve');
    expect((await finished(page, 6)).slice(2)).toEqual([
      'Send an email',
      PROPOSAL,
      'Sent to team@example.com',
      'Done. In this demo, the email only goes to the log.',
    ]);
  });
});
