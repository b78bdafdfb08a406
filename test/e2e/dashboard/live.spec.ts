import 'reflect-metadata';
import { expect, it, onTestFinished } from 'vitest';
import { SwarmDashboardModule } from '../../../lib/dashboard/index.js';
import { SwarmCluster } from '../../../lib/index.js';
import { bootServer } from '../../support/boot-app.js';
import { AppSwarm } from '../support/app-swarm.js';
import { observerOf } from '../support/observer.js';
import { eventually } from '../../support/eventually.js';
import { waitUntil } from '../../support/wait-until.js';
import { Browser, hasBrowser } from './support/browser.js';
import { everybody } from './support/dashboard.app.js';

const NAMES = 500;
/** A page expression that returns the worker count shown for each node ID. */
const WORKERS = `Object.fromEntries([...document.querySelectorAll('#table-nodes tbody tr')].map(({ cells }) => [
  decodeURIComponent(cells[0].querySelector('a').getAttribute('href').split('/').pop()),
  Number(cells[1].innerText.replace(',', '')),
]))`;

it.skipIf(!hasBrowser())(
  'shows the same worker counts as inspect() before and after a process is killed',
  async () => {
    const swarm = await AppSwarm.boot(3);
    onTestFinished(() => swarm.end());
    const app = await bootServer({
      imports: [observerOf(swarm), SwarmDashboardModule.forRoot({ guards: [everybody] })],
    });
    const browser = await Browser.start();
    onTestFinished(() => browser.close());
    const page = await browser.open();

    const cluster = app.get(SwarmCluster);
    await cluster.ready({ nodes: 4 });
    await swarm.apps[0]!.ask('registerMany', 'worker-', 0, NAMES);
    await page.show(`${await app.getUrl()}/swarm`);
    /** Waits until the page matches `inspect()`, and returns the worker counts. */
    const agreed = async (count: number) => {
      let shown: Record<string, number> = {};
      await waitUntil(async () => {
        const rows = cluster.inspect().rows.filter(({ running }) => running > 0);
        const known = Object.fromEntries(rows.map(({ node, running }) => [node, running]));
        shown = await page.evaluate(WORKERS);
        const isShown = rows.every(({ node, running }) => shown[node] === running);
        return rows.length === count && sumOf(known) === NAMES && isShown && sumOf(shown) === NAMES;
      }, `the page shows ${NAMES} workers on ${count} nodes`);
      return shown;
    };
    const before = await agreed(3);
    expect(Object.keys(before)).toHaveLength(4);

    const victim = swarm.apps[2]!;
    await swarm.kill(victim);
    const after = await agreed(2);
    expect(after[victim.node]).toBe(0);
    await eventually(async () =>
      expect(await page.text('main h1')).toBe(`${victim.node.split('@')[0]} is down`),
    );
    expect(page.complaints).toEqual([]);
  },
);

function sumOf(workers: Record<string, number>): number {
  return Object.values(workers).reduce((sum, count) => sum + count, 0);
}
