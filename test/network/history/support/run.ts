// Runs one configuration with one seed, and judges its history.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as lasts } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { TestContext } from 'vitest';
import { whyNoServer } from '../../../e2e/stores/support/database-server.js';
import { now } from '../../support/network-swarm.js';
import { describeAnomaly, endingAnomaliesOf } from '../../../support/endings/endings.checker.js';
import type { List, ListOperation } from '../../../support/endings/operation.interface.js';
import { anomaliesOf, type Anomaly, grouped, violationsOf } from './checker.js';
import { Choices } from './choices.js';
import { Clients } from './clients.js';
import { Cluster } from './cluster.js';
import type { Configuration } from './configurations.js';
import { EndingClients } from './ending-clients.js';
import { type Fault, FAULTS, recovery, type Stage } from './faults.js';
import type { History } from './history.js';

const EVIDENCE = fileURLToPath(new URL('../../../../build/history', import.meta.url));
const SHOWN_VIOLATIONS = 5;

export interface RunOptions {
  readonly seed: number;
  readonly callsPerSecond: number;
}

interface InjectedFault {
  readonly fault: Fault;
  readonly start: number;
}

interface Recording {
  readonly history: History;
  /** The calls to workers that end. */
  readonly operations: readonly ListOperation[];
  readonly faults: readonly InjectedFault[];
}

/** Runs a configuration, and fails the test if its history breaks the guarantee. */
export async function expectGuarantee(
  test: TestContext,
  configuration: Configuration,
  options: RunOptions,
): Promise<void> {
  const recording = await record(test, configuration, options);
  const { history, faults } = recording;
  const violations = violationsOf(history, configuration.guarantee);
  const errors = history.calls.flatMap(({ error }) => error ?? []);
  const longestMs = history.calls.reduce((longest, { start, end }) => Math.max(longest, end - start), 0);
  const summary =
    `${history.calls.length} calls; longest: ${longestMs.toFixed(0)} ms; errors: ${counted(errors)}; ` +
    `anomalies: ${counted(anomaliesOf(history).map(({ kind }) => kind))}; state-lost events: ${history.losses.length}`;
  console.log(`${test.task.name}: ${summary}`);
  const describe = ({ kind, name, detail, call }: Anomaly): string => {
    return `${kind} in "${name}" after ${faultBefore(call, faults)}: ${detail}. ${JSON.stringify(call)}`;
  };
  if (configuration.hasEndings) expectEndings(test, configuration, recording);
  test.expect(violations.slice(0, SHOWN_VIOLATIONS).map(describe), summary).toEqual([]);
  if (configuration.failsNoCall) test.expect(counted(errors), 'failed calls').toBe('none');
}

/** Fails the test if the workers that end have anomalies, or if the run didn't exercise them. */
function expectEndings(
  test: TestContext,
  { guarantee }: Configuration,
  { operations, faults }: Recording,
): void {
  const anomalies = endingAnomaliesOf(operations, { allowsStaleReads: guarantee !== 'linearizable' });
  const acknowledged = operations.filter(({ reply }) => reply).map(({ kind }) => kind);
  const summary =
    `acknowledged: ${counted(acknowledged)}; errors: ${counted(operations.flatMap(({ error }) => error ?? []))}; ` +
    `anomalies: ${counted(anomalies.map(({ kind }) => kind))}`;
  console.log(`${test.task.name}, workers that end: ${summary}`);
  const shown = anomalies
    .slice(0, SHOWN_VIOLATIONS)
    .map((anomaly) => `after ${faultBefore(anomaly.evidence.at(-1), faults)}, ${describeAnomaly(anomaly)}`);
  test.expect.soft(shown.join('\n'), summary).toBe('');
  test.expect.soft(acknowledged).toEqual(test.expect.arrayContaining(['unregister', 'stop', 'stopLater']));
  const hasUpdate = ({ reply }: ListOperation) =>
    (reply as Partial<List> | undefined)?.items?.some((item) => item < 0);
  test.expect.soft(operations.some(hasUpdate), 'a task has finished').toBe(true);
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
): Promise<Recording> {
  const missing = configuration.store && whyNoServer(configuration.store);
  if (missing) test.skip(missing);
  const cluster = await Cluster.open(configuration);
  // The load has its own choices, because their number depends on the timing.
  const clients = new Clients(cluster, new Choices(~seed));
  const endings = configuration.hasEndings
    ? new EndingClients(cluster, new Choices(seed ^ 0xe2d))
    : undefined;
  const operations = endings?.operations ?? [];
  const stage: Stage = { cluster, clients, endings, choices: new Choices(seed) };
  const faults: InjectedFault[] = [];
  let history: History = { calls: clients.calls, finals: {}, losses: [] };
  const stopLoad = async (): Promise<void> => void (await Promise.all([clients.stop(), endings?.stop()]));
  test.onTestFinished(() => cluster.end().then(stopLoad));
  test.onTestFailed(() => {
    const file = join(EVIDENCE, test.task.name.replaceAll(/\W+/g, '-'));
    mkdirSync(EVIDENCE, { recursive: true });
    writeFileSync(`${file}.json`, JSON.stringify({ faults, ...history, operations }));
    writeFileSync(`${file}.log`, cluster.output());
    console.log(`The history and the logs are in ${file}.*\nFaults: ${JSON.stringify(faults)}`);
  });

  await cluster.boot();
  await recovery(stage);
  clients.start(endings ? callsPerSecond / 2 : callsPerSecond);
  endings?.start(callsPerSecond);
  for (const fault of stage.choices.shuffled(configuration.faults)) {
    await lasts(stage.choices.between(200, 800));
    faults.push({ fault, start: now() });
    await FAULTS[fault](stage);
    await recovery(stage);
  }
  await stopLoad();
  await endings?.readAtRest();
  history = { calls: clients.calls, finals: await clients.finals(), losses: await cluster.losses() };
  test.expect(cluster.surprises.slice(0, SHOWN_VIOLATIONS)).toEqual([]);
  return { history, operations, faults };
}

function faultBefore(call: { readonly end: number } | undefined, faults: readonly InjectedFault[]): string {
  return (call && faults.findLast(({ start }) => start < call.end)?.fault) ?? 'no fault';
}

function counted(values: readonly string[]): string {
  const counts = [...grouped(values, (value) => value)].map(([value, { length }]) => `${length} ${value}`);
  return counts.join(', ') || 'none';
}
