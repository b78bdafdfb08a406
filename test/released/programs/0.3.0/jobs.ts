// Written against 0.3.0. Never changed: see the README of the folder above.
import { Injectable } from '@nestjs/common';
import {
  SwarmCron,
  type SwarmJob,
  type SwarmJobOverrides,
  SwarmJobs,
  SwarmModule,
  SwarmSingleton,
  type SwarmSingletonOptions,
} from 'nestjs-swarm';

const consumer: SwarmSingletonOptions = { name: 'consumer', disabled: false };

@Injectable()
export class Reports {
  constructor(private readonly jobs: SwarmJobs) {}

  @SwarmCron('0 3 * * *', { name: 'nightly', timeoutMs: 60_000 })
  async nightly(): Promise<void> {}

  @SwarmSingleton(consumer)
  async consume(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
  }

  runNow(): Promise<boolean> {
    return this.jobs.run('nightly');
  }

  async describe(): Promise<string[]> {
    const jobs: readonly SwarmJob[] = await this.jobs.list();
    return jobs.map(({ name, kind, node, running, nextAt, lastRun }) => {
      const what: 'cron' | 'singleton' = kind;
      const last = lastRun && `${lastRun.at.toISOString()} ${lastRun.error ?? 'ok'}`;
      return [name, what, node, running, nextAt?.toISOString(), last].join(' ');
    });
  }
}

const nightly: SwarmJobOverrides = { expression: '0 4 * * *', timeZone: 'UTC', disabled: undefined };

export const modules = [
  SwarmModule.forRoot({ jobs: { nightly, consumer: { disabled: true } } }),
  SwarmModule.forRoot({ jobs: false }),
  SwarmModule.forRoot({ jobs: undefined }),
];
