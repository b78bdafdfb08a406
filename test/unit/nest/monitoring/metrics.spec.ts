import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { FailureCounts } from '../../../../lib/nest/monitoring/failure-counts.js';
import { GatewayMeter } from '../../../../lib/nest/monitoring/gateway-meter.js';
import { Meters } from '../../../../lib/nest/monitoring/meters.js';
import { METRICS, prometheusText } from '../../../../lib/nest/monitoring/metrics.js';
import { LIBRARY_VERSION } from '../../../../lib/nest/monitoring/index.js';
import { RemoteError, SwarmCluster } from '../../../../lib/index.js';
import { KernelHolder } from '../../../../lib/nest/services/kernel-holder.js';
import { Application, Worker } from '../../../behavior/support/application.js';
import { whyNoPromtool } from '../../../support/promtool.js';
import manifest from '../../../../package.json' with { type: 'json' };

let application: Application;

beforeAll(async () => {
  application = await Application.of(2);
});
afterAll(() => application.cluster.close());

/** Parses Prometheus text into values, keyed by metric name and labels. */
function valuesIn(text: string): Record<string, number> {
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return Object.fromEntries(
    lines.map((line) => /^(.*) (\S+)$/.exec(line)!.slice(1)).map(([k, v]) => [k, Number(v)]),
  );
}

const skipReason = whyNoPromtool();

describe('SwarmCluster.metrics()', () => {
  it('counts workers, messages, events, and nodes', async () => {
    const swarm = application.swarm(0);
    const before = valuesIn(swarm.metrics());
    const name = Array.from({ length: 99 }, (_, index) => `n${index}`).find(
      (one) => swarm.ownerOf(one) === swarm.self.id,
    );
    const ref = await application.registry(0).register(name!, Worker, undefined);
    for (const value of [1, 2, 3]) await ref.call('add', value);
    const after = valuesIn(swarm.metrics());
    const risen = Object.keys(after).filter((key) => after[key]! > (before[key] ?? 0));
    expect(Object.fromEntries(risen.map((key) => [key, after[key]! - (before[key] ?? 0)]))).toMatchObject({
      'nestjs_swarm_workers{type="Worker",status="running"}': 1,
      'nestjs_swarm_messages_total{type="Worker"}': 3,
      'nestjs_swarm_events_total{event="worker-started"}': 1,
    });
    expect(after).toMatchObject({
      nestjs_swarm_up: 1,
      'nestjs_swarm_nodes{status="up"}': 2,
      'nestjs_swarm_events_total{event="node-down"}': 0,
      'nestjs_swarm_state_losses_total{certainty="certain"}': 0,
      'nestjs_swarm_workers{type="RestartWorker",status="running"}': 0,
    });
    expect(
      Object.keys(after).filter((key) => !METRICS.some((metric) => key.startsWith(metric.name))),
    ).toEqual([]);
  });

  it("names an unfit node's fault", () => {
    const { kernel } = application.cluster.app(0).get(KernelHolder, { strict: false });
    const unfit = { faults: ['clock'] as const, reason: '', isReplaced: true };
    const vitals = { ...kernel.monitor.vitals(), unfit };
    const spy = vi.spyOn(kernel.monitor, 'vitals').mockReturnValue(vitals);
    onTestFinished(() => spy.mockRestore());
    expect(valuesIn(application.swarm(0).metrics())).toMatchObject({
      'nestjs_swarm_unfit{fault="clock"}': 1,
      'nestjs_swarm_unfit{fault="store"}': 0,
    });
  });

  it.skipIf(skipReason)(`passes promtool's checks${skipReason ? `: skipped, ${skipReason}` : ''}`, () => {
    const hostile = 'a "quoted" \\ type\nof two lines';
    const { vitals: real } = {
      vitals: application.cluster.app(0).get(KernelHolder, { strict: false }).kernel.monitor.vitals(),
    };
    const vitals = {
      ...real,
      self: { ...real.self, types: [...real.self.types, hostile] },
      store: { hasReplied: true, outage: undefined, unsaved: 0 },
      leases: [{ type: hostile, leftMs: Infinity }],
    };
    const failures = new FailureCounts();
    failures.add({ at: 0, type: 'reminder-failed', name: 'a', pattern: hostile, attempt: 1, reason: '' });
    const attempt = { step: undefined, attempt: 1, reason: '', isFinal: false };
    failures.add({ at: 0, type: 'task-failed', name: 'a', task: hostile, key: '', ...attempt });
    const meters = new Meters({ now: () => 3, wallClock: () => 0 }, new Map());
    meters.messages.add(hostile);
    const cast = { kind: 'cast', name: 'a', pattern: hostile, since: 1, cancellation: undefined } as const;
    meters.handlerEnded(hostile, cast, 2, new RemoteError({ name: hostile, message: '' }));
    const text = prometheusText({
      vitals,
      meters,
      loopDelayMs: 0.5,
      blockedTasks: 1,
      failedWakes: 1,
      mailboxAges: new Map([['Connection', 1_500]]),
      backlogs: (['outbox', 'projection'] as const).map((kind) => ({
        kind,
        type: hostile,
        count: 1,
        lagMs: 1,
      })),
      runningTasks: new Map([
        [{}, 'Connection'],
        [{}, 'Connection'],
      ]),
      jobs: [{ name: hostile, runningMs: 1 }],
      failures,
      version: undefined,
      gateway: new GatewayMeter(['call']),
    });
    for (const input of [application.swarm(0).metrics(), text]) {
      const { status, stdout, stderr, error } = spawnSync('promtool', ['check', 'metrics'], {
        input,
        encoding: 'utf8',
      });
      expect({ status, said: `${stdout}${stderr}`, error }).toEqual({
        status: 0,
        said: '',
        error: undefined,
      });
    }
    expect(valuesIn(text)).toMatchObject({
      'nestjs_swarm_mailbox_age_seconds{type="Connection"}': 1.5,
      'nestjs_swarm_mailbox_age_seconds{type="Worker"}': 0,
      'nestjs_swarm_tasks_running{type="Connection"}': 2,
      'nestjs_swarm_tasks_running{type="Worker"}': 0,
    });
    expect(METRICS.filter(({ name }) => !text.includes(`# TYPE ${name} `))).toEqual([]);
  });

  it('reports the library version from package.json', () => {
    expect(LIBRARY_VERSION).toBe(manifest.version);
  });
});

describe('SwarmCluster.isHealthy()', () => {
  it('reports up only between joining and draining', async () => {
    expect(new SwarmCluster(new KernelHolder()).isHealthy()).toEqual({
      swarm: { status: 'down', nodes: 0, reason: 'this node has not started' },
    });
    const leaving = await Application.of(1);
    const swarm = leaving.swarm(0);
    expect(swarm.isHealthy()).toEqual({ swarm: { status: 'up', nodes: 1 } });
    expect(swarm.isHealthy('mesh').mesh.status).toBe('up');
    await swarm.drain();
    expect(swarm.isHealthy()).toEqual({
      swarm: { status: 'down', nodes: 0, reason: 'this node is leaving' },
    });
    expect(valuesIn(swarm.metrics())['nestjs_swarm_up']).toBe(0);
    await leaving.cluster.close();
  });
});
