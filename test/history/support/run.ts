// Runs one configuration with one seed, and judges its history.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as lasts } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { TestContext } from 'vitest';
import { whyNoServer } from '../../e2e/stores/support/database-server.js';
import { now } from '../../network/support/network-swarm.js';
import { anomaliesOf, type Anomaly, grouped, violationsOf } from './checker.js';
import { Choices } from './choices.js';
import { Clients } from './clients.js';
import { Cluster } from './cluster.js';
import type { Configuration } from './configurations.js';
import { type Fault, FAULTS, recovery, type Stage } from './faults.js';
import type { History } from './history.js';

const EVIDENCE = fileURLToPath(new URL('../../../build/history', import.meta.url));
const SHOWN_VIOLATIONS = 5;

export interface RunOptions {
  readonly seed: number;
  readonly callsPerSecond: number;
}

interface InjectedFault {
  readonly fault: Fault;
  readonly start: number;
}

/** Runs a configuration, and fails the test if its history breaks the guarantee. */
export async function expectGuarantee(
  test: TestContext,
  configuration: Configuration,
  options: RunOptions,
): Promise<void> {
  const { history, faults } = await record(test, configuration, options);
  const violations = violationsOf(history, configuration.guarantee);
  const errors = history.calls.flatMap(({ error }) => error ?? []);
  const summary =
    `${history.calls.length} calls; errors: ${counted(errors)}; ` +
    `anomalies: ${counted(anomaliesOf(history).map(({ kind }) => kind))}; state-lost events: ${history.losses.length}`;
  console.log(`${test.task.name}: ${summary}`);
  const describe = ({ kind, name, detail, call }: Anomaly): string => {
    const fault = call && faults.findLast(({ start }) => start < call.end)?.fault;
    return `${kind} in "${name}" after ${fault ?? 'no fault'}: ${detail}. ${JSON.stringify(call)}`;
  };
  test.expect(violations.slice(0, SHOWN_VIOLATIONS).map(describe), summary).toEqual([]);
  if (configuration.failsNoCall) test.expect(counted(errors), 'failed calls').toBe('none');
}

/** Runs the control, and fails the test unless the check finds lost writes. */
export async function expectLostWrites(
  test: TestContext,
  control: Configuration,
  options: RunOptions,
): Promise<void> {
  const { history } = await record(test, control, options);
  test.expect(violationsOf(history, control.guarantee).map(({ kind }) => kind)).toContain('lost-write');
}

/** Injects the faults under load. If the test fails, this saves the history and the nodes' logs. */
async function record(
  test: TestContext,
  configuration: Configuration,
  { seed, callsPerSecond }: RunOptions,
): Promise<{ readonly history: History; readonly faults: readonly InjectedFault[] }> {
  const missing = configuration.store && whyNoServer(configuration.store);
  if (missing) test.skip(missing);
  const cluster = await Cluster.open(configuration);
  // The load has its own choices, because their number depends on the timing.
  const clients = new Clients(cluster, new Choices(~seed));
  const stage: Stage = { cluster, clients, choices: new Choices(seed) };
  const faults: InjectedFault[] = [];
  let history: History = { calls: clients.calls, finals: {}, losses: [] };
  test.onTestFinished(() => cluster.end().then(() => clients.stop()));
  test.onTestFailed(() => {
    const file = join(EVIDENCE, test.task.name.replaceAll(/\W+/g, '-'));
    mkdirSync(EVIDENCE, { recursive: true });
    writeFileSync(`${file}.json`, JSON.stringify({ faults, ...history }));
    writeFileSync(`${file}.log`, cluster.output());
    console.log(`The history and the logs are in ${file}.*\nFaults: ${JSON.stringify(faults)}`);
  });

  await cluster.boot();
  await recovery(stage);
  clients.start(callsPerSecond);
  for (const fault of stage.choices.shuffled(configuration.faults)) {
    await lasts(stage.choices.between(200, 800));
    faults.push({ fault, start: now() });
    await FAULTS[fault](stage);
    await recovery(stage);
  }
  await clients.stop();
  history = { calls: clients.calls, finals: await clients.finals(), losses: await cluster.losses() };
  test.expect(clients.surprises.slice(0, SHOWN_VIOLATIONS)).toEqual([]);
  return { history, faults };
}

function counted(values: readonly string[]): string {
  const counts = [...grouped(values, (value) => value)].map(([value, { length }]) => `${length} ${value}`);
  return counts.join(', ') || 'none';
}
