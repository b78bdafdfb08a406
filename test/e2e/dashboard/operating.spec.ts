// Follows a crash, a deploy, and the repair of an outbox in Chromium, and checks that the CLI says the same.
import { ConflictException, type Type } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { LiveSwarmView } from '../../../lib/dashboard/swarm-view.js';
import { SwarmContext, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { KernelHolder } from '../../../lib/nest/services/kernel-holder.js';
import { deployment, namesOf } from '../../behavior/support/releases.js';
import { eventually } from '../../support/eventually.js';
import { Browser, hasBrowser, type Page } from './support/browser.js';
import { serveDashboard } from './support/dashboard.app.js';
import { cli } from './support/orders.app.js';

const LONG_ERROR = `${'the ledger has no such account, '.repeat(15)}said the bank`;

@SwarmWorker({ type: 'Account', prefix: 'account:' })
class Account {
  @SwarmState() private credits: number[] = [];

  @MessagePattern()
  pay(@Payload() amounts: number[], @Ctx() { worker }: SwarmContext): void {
    for (const cents of amounts) worker.send(Account, 'b').credit(cents);
  }

  @MessagePattern()
  credit(@Payload() cents: number): number[] {
    if (cents < 0) throw new ConflictException(LONG_ERROR);
    if (cents > 0) this.credits.push(cents);
    return this.credits;
  }
}

@SwarmWorker({ type: 'Account', prefix: 'account:' })
class NextAccount extends Account {
  @MessagePattern()
  freeze(): string {
    return 'frozen';
  }
}

describe.skipIf(!hasBrowser())('an operator', () => {
  let browser: Browser;
  let page: Page;
  const says = (selector: string, text: string) =>
    page.until(
      `document.querySelector(${JSON.stringify(selector)})?.innerText.includes(${JSON.stringify(text)})`,
    );

  async function start(nodes: number, providers: Type[] = [Account]) {
    const started = await deployment(nodes, providers);
    const url = await serveDashboard(
      new LiveSwarmView(started.cluster.app(0).get(KernelHolder), { showState: true }),
    );
    const run = async (...args: string[]) => (await cli(url, args)).replaceAll(/\s+/g, ' ');
    return { ...started, run, show: (view: string) => page.show(`${url}#/${view}`) };
  }

  /** Saves the page at a desktop's and a phone's width, if `PICTURES` names a folder. */
  async function look(name: string): Promise<void> {
    const folder = process.env['PICTURES'];
    for (const width of [390, 1_300]) {
      await page.size(width, 800);
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
      if (folder) await page.picture(`${folder}/${name}-${width}.png`);
    }
  }

  beforeAll(async () => {
    browser = await Browser.start();
    page = await browser.open();
    await page.size(1_300, 800);
  });
  // Otherwise, the page would keep reconnecting to the test's server after that has closed.
  afterEach(() => page.show('about:blank', "location.protocol === 'about:'"));
  afterAll(() => browser?.close());

  it("sees how many of a crashed node's workers run, and how many sleep", async () => {
    const { cluster, old, show, run } = await start(3);
    const names = namesOf('account:', 30);
    await old.callAll('Account', names, 'credit', 1);
    const victim = cluster.app(2).get(KernelHolder).kernel.self.id;
    const lost = names.filter((name) => old.own.explain(name).node === victim);
    await cluster.kill(2);
    await show('');
    await says('.verdict', `Of the ${lost.length} workers there, ${lost.length} are asleep until needed.`);
    await old.callAll('Account', lost.slice(0, 1), 'credit', 1);
    const text = `1 has started elsewhere and ${lost.length - 1} are asleep until needed.`;
    await says('.verdict', text);
    expect(await run('status')).toContain(text);
    await look('crash');
  });

  it('sees which nodes have newer code, and why a worker has moved', async () => {
    const { old, start: startNode, show, run } = await start(2);
    const names = namesOf('account:', 12);
    await old.callAll('Account', names, 'credit', 1);
    const next = await startNode([NextAccount]);
    const name = names.find((one) => old.own.explain(one).owner === old.id)!;
    expect(await next.callAll('Account', [name], 'freeze')).toEqual(['frozen']);
    await show(`node/${encodeURIComponent(old.id)}`);
    await says('.pairs', 'Older code\nAccount');
    await show(`node/${encodeURIComponent(next.id)}`);
    await says('.pairs', 'Newer code\nAccount');
    await look('node');
    await show(`name/${encodeURIComponent(name)}`);
    await says('.why', 'has newer code of Account');
    expect(await run('why', name)).toMatch(/has newer code of Account.*for its newer code/);
    expect(old.own.metrics()).toContain('nestjs_swarm_code_moves_total{type="Account"} 1');
    await look('moved');
  });

  it('skips the message that the dialog shows, and no other', async () => {
    const { old, show } = await start(2);
    await old.swarm.get(Account, 'a').pay([-1, -2, -3, 4]);
    const untilFailing = () =>
      eventually(async () => expect((await old.swarm.failingTasks()).tasks).toHaveLength(1));
    await show('name/account%3Aa');
    await page.click('Skip…');
    await says('dialog', "{ pattern: 'credit', data: -1 }");
    await look('skip');
    await page.click('Skip message');
    await says('#said', 'The message was skipped.');
    await untilFailing();
    await page.click('Skip…');
    await says('dialog', 'data: -2');
    expect(await old.swarm.skipMessage('account:a', 'account:b')).toMatchObject({ data: -2 });
    await untilFailing();
    await page.click('Skip message');
    await says('#said', 'delivered or skipped in the meantime');
    await page.until('(document.querySelector(\'[data-key="Skip…"]\').focus(), true)');
    await page.press('Enter');
    await says('dialog', 'data: -3');
    await page.click('Skip message');
    await eventually(async () => expect(await old.swarm.get(Account, 'b').credit(0)).toEqual([4]));
    await page.until("!document.querySelector('#table-tasks')");
    expect(await page.evaluate('document.activeElement.tagName')).toMatch(/^H[12]$/);
    await show('events');
    await says('.feed', '“credit” from account:a to account:b');
  });

  it("sees a receiver's failures, and all of their error", async () => {
    const { old, show } = await start(2);
    await old.swarm.get(Account, 'a').pay([-1]);
    await show('activity');
    await page.until("/credit.*\\(100 %\\)/s.test(document.querySelector('#table-handlers')?.innerText)");
    await says('#table-failing', 'account:b');
    expect(await page.text('#table-errors')).not.toContain('said the bank');
    await look('activity');
    await page.click('Show all');
    await says('#table-errors', 'said the bank');
  });

  it('closes a dialog by going back', async () => {
    const { old, show } = await start(1);
    await old.swarm.get(Account, 'a').credit(1);
    await show('type/Account');
    await page.click('account:a');
    await page.click('Unregister…');
    await page.until("document.querySelector('dialog[open]')");
    await page.evaluate('history.back()');
    await says('main h1', 'Account');
    await page.until("!document.querySelector('dialog[open]')");
    expect(await old.swarm.get(Account, 'a').credit(0)).toEqual([1]);
  });

  it('sees the size of the key table', async () => {
    const { old, show } = await start(2);
    for (let key = 0; key < 200; key++)
      await old.swarm.get(Account, 'a').credit(1, { idempotencyKey: `key-${key}` });
    await show('store');
    await page.until("/Key table\\nabout [12]\\d\\d keys/.test(document.querySelector('.pairs').innerText)");
    await look('store');
    expect(page.complaints).toEqual([]);
  });
});
