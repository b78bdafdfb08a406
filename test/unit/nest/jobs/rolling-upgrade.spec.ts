// Moves a job back and forth over TCP between applications that run this version and the latest release.
import 'reflect-metadata';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { INestApplicationContext } from '@nestjs/common';
import { expect, it, onTestFinished } from 'vitest';
import * as current from '../../../../lib/index.js';
import { LATEST_RELEASE, releasesSince } from '../../../released/released-build.js';
import { type Build, loadBuild } from '../../../released/support/stores.js';
import { openSqlite } from '../../../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../../../e2e/support/patience.js';
import { bootApp } from '../../../support/boot-app.js';

/** A strategy that places every worker on the most recently started node. */
const NEWEST: current.DistributionStrategy = {
  place: (nodes) => ({
    nodeFor: () =>
      nodes
        .map(({ id }) => id)
        .sort()
        .at(-1),
  }),
};

class Deploy {
  readonly runs: Array<{ readonly due: number; readonly node: number }> = [];
  readonly missed: number[] = [];
  readonly errors: unknown[] = [];
  /** While this is true, runs don't return until their signal is aborted. */
  holdsRuns = false;
  private readonly ports: number[] = [];

  constructor(private readonly file: string | undefined) {}

  async boot(build: Build): Promise<INestApplicationContext> {
    const { library, stores } = await loadBuild(build);
    const node = this.ports.length;
    const run = async ({ at, signal }: current.SwarmTick): Promise<void> => {
      this.runs.push({ due: at.getTime(), node });
      if (this.holdsRuns) await once(signal, 'abort');
    };
    class Reports {
      send(tick: current.SwarmTick): Promise<void> {
        return run(tick);
      }
      consume(): void {}
    }
    const { prototype } = Reports;
    library.SwarmCron('* * * * * *', { rerun: true })(prototype, 'send', { value: prototype.send });
    library.SwarmSingleton()(prototype, 'consume', { value: prototype.consume });
    const swarm = library.SwarmModule.forRoot({
      ...PATIENT,
      ...{ cluster: 'upgrade', node: { name: `n${node}` }, strategy: NEWEST, aloneAfterMs: 100 },
      discovery: [
        { name: 'ports', candidates: async () => this.ports.map((port) => ({ host: '127.0.0.1', port })) },
      ],
      store:
        this.file === undefined
          ? undefined
          : stores.sqliteStore(await openSqlite(this.file), { acceptDataLoss: true }),
    });
    const logger = { log() {}, warn() {}, error: (line: unknown) => void this.errors.push(line) };
    const app = await bootApp({ imports: [swarm], providers: [Reports] }, { logger });
    const cluster = app.get(library.SwarmCluster);
    cluster.events$.subscribe((event) => event.type === 'run-missed' && this.missed.push(event.due));
    this.ports.push(cluster.self.port);
    return app;
  }

  async untilRunOn(node: number): Promise<void> {
    const before = this.runs.length;
    await expect.poll(() => this.runs.slice(before).some((run) => run.node === node)).toBe(true);
  }
}

function newFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'jobs-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, 'swarm.db');
}

it.each(releasesSince('0.2.0'))(
  'continues a job that %s has stored, after a full cluster restart',
  async (release) => {
    const deploy = new Deploy(newFile());
    const before = await deploy.boot(release);
    await deploy.untilRunOn(0);
    await before.close();
    const last = deploy.runs.at(-1)!.due;
    // Only the stored state can tell the next node about a run that was due in between.
    await expect.poll(() => Date.now()).toBeGreaterThan(last + 1_000);
    await deploy.boot('current');
    await expect.poll(() => [...deploy.runs.map(({ due }) => due), ...deploy.missed]).toContain(last + 1_000);
    expect(deploy.errors).toEqual([]);
  },
);

it.each(['replicas', 'a store'])(
  'upgrades a job from the latest release and rolls it back, with %s',
  async (durability) => {
    const deploy = new Deploy(durability === 'a store' ? newFile() : undefined);
    const first = await deploy.boot(LATEST_RELEASE);
    await deploy.untilRunOn(0);
    const upgraded = await deploy.boot('current');
    await deploy.untilRunOn(1);
    await first.close();

    // The old version receives the record through a move, as well as wake-ups that carry a finished run.
    const second = await deploy.boot(LATEST_RELEASE);
    await deploy.untilRunOn(2);
    const jobs = upgraded.get(current.SwarmJobs);
    expect(await jobs.list()).toMatchObject([
      { node: expect.stringMatching(/^n2@/), lastRun: { error: undefined } },
      { kind: 'singleton', running: true },
    ]);
    await second.close();

    // The old version reruns a run that the new one recorded as interrupted.
    deploy.holdsRuns = true;
    await deploy.untilRunOn(1);
    deploy.holdsRuns = false;
    const interrupted = deploy.runs.at(-1)!.due;
    await deploy.boot(LATEST_RELEASE);
    await upgraded.close();
    await deploy.untilRunOn(3);
    expect(deploy.runs.filter(({ due }) => due === interrupted).map(({ node }) => node)).toEqual([1, 3]);

    const dueTimes = [...deploy.runs.map(({ due }) => due), ...deploy.missed].sort((a, b) => a - b);
    dueTimes.splice(dueTimes.indexOf(interrupted), 1);
    expect(dueTimes).toEqual(dueTimes.map((_, index) => dueTimes[0]! + index * 1_000));
    expect(deploy.errors).toEqual([]);
  },
);
