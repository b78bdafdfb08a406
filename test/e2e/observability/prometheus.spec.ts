// Runs the shipped alerts and the Grafana dashboard's queries in a real Prometheus that scrapes real nodes.
import { expect, it, onTestFinished, vi } from 'vitest';
import { textOf } from '../../package/support/pages.js';
import { whyNoServer } from '../stores/support/database-server.js';
import { AppSwarm } from '../support/app-swarm.js';
import { startServer } from '../support/databases.js';
import { Prometheus, whyNoPrometheus } from '../support/prometheus.js';

interface Dashboard {
  readonly panels: ReadonlyArray<{ readonly targets?: ReadonlyArray<{ readonly expr: string }> }>;
  readonly templating: { readonly list: ReadonlyArray<{ readonly type: string; readonly query: string }> };
}

const eventually = <T>(check: () => Promise<T>) => vi.waitFor(check, { timeout: 60_000, interval: 500 });

/** Returns the queries of the dashboard's panels and variables, as Grafana would send them. */
function dashboardQueries(): string[] {
  const { panels, templating } = JSON.parse(textOf('docs/grafana.json')) as Dashboard;
  const ofPanels = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
  const ofVariables = templating.list
    .filter(({ type }) => type === 'query')
    .map(({ query }) => query.replace(/^label_values\((.*), (\w+)\)$/, 'count by ($2) ($1)'));
  return [...ofPanels, ...ofVariables].map((query) =>
    query.replaceAll('$__rate_interval', '5m').replaceAll('$job', 'shop').replaceAll('$type', '.+'),
  );
}

it.skipIf(whyNoPrometheus() ?? whyNoServer('postgres'))(
  'finds data for every shipped query, and fires alerts while PostgreSQL is stopped',
  async () => {
    const database = await startServer('postgres');
    const env = { DATABASE: `postgres:${database.port}`, OPTIONS: JSON.stringify({ callTimeoutMs: 2_000 }) };
    const swarm = await AppSwarm.boot(2, { app: 'metrics.app', env });
    onTestFinished(() => swarm.end());
    // The rules are the shipped ones, except that they fire without delay.
    const rules = textOf('docs/alerts.yml').replaceAll(/^ +for: .*\n/gm, '');
    const prometheus = await Prometheus.start(await swarm.all<number>('port'), rules);
    /** Returns the summaries of one rule's firing alerts. */
    async function firing(name: string) {
      const { alerts } = (await prometheus.rules()).find((rule) => rule.name === name)!;
      return alerts
        .filter(({ state }) => state === 'firing')
        .map(({ annotations }) => annotations['summary']);
    }
    await swarm.all('begin');

    // An alert's query is empty while all is healthy, so check that each series that it reads exists.
    const selectors = rules.match(/nestjs_swarm_\w+(?:\{.*?\})?/g)!;
    for (const query of [...dashboardQueries(), ...selectors])
      await eventually(async () => expect(await prometheus.query(query), query).not.toEqual([]));
    await eventually(async () => {
      expect((await prometheus.rules()).filter(({ health }) => health !== 'ok')).toEqual([]);
      expect(await firing('SwarmStoreUnavailable')).toEqual([]);
    });

    await database.kill();
    await eventually(async () => {
      expect(await firing('SwarmStoreUnavailable')).toEqual(["A node can't use its store"]);
      expect(await firing('SwarmCallsFailing')).toContainEqual(
        expect.stringMatching(/^[\d.]+% of the calls to Account are failing$/),
      );
      expect(await prometheus.query('nestjs_swarm_store_errors_total > 0')).not.toEqual([]);
    });

    await database.start();
    await eventually(async () => {
      expect(await prometheus.query('nestjs_swarm_store_up == 1')).toHaveLength(2);
      expect(await firing('SwarmStoreUnavailable')).toEqual([]);
    });
  },
);
