import 'reflect-metadata';
import { Controller, Inject, Injectable, Module, type ModuleMetadata, Scope } from '@nestjs/common';
import { DiscoveryModule, DiscoveryService, REQUEST } from '@nestjs/core';
import { Test, type TestingModule } from '@nestjs/testing';
import { describe, expect, it } from 'vitest';
import { SwarmCron, SwarmSingleton, SwarmTick, SwarmWorker } from '../../../../lib/index.js';
import { type ExploredJobs, JobExplorer } from '../../../../lib/nest/jobs/job.explorer.js';

async function explore(metadata: ModuleMetadata): Promise<ExploredJobs & { readonly app: TestingModule }> {
  class AppModule {}
  Module({ ...metadata, imports: [DiscoveryModule, ...(metadata.imports ?? [])] })(AppModule);
  const app = await Test.createTestingModule({ imports: [AppModule] }).compile();
  const explorer = new JobExplorer(app.get(DiscoveryService, { strict: false }), Date.now());
  return { ...explorer.explore(), app };
}

const tick = (): SwarmTick => ({ at: new Date(0), signal: new AbortController().signal });

@Injectable()
class Reports {
  readonly sent: unknown[] = [];

  @SwarmCron('0 3 * * *', { timeZone: 'Europe/Berlin' })
  send({ at }: SwarmTick): void {
    this.sent.push(at.getTime());
  }

  @SwarmCron('@hourly', { name: 'clean-up', disabled: true, rerun: true, lateMs: 5, timeoutMs: 9 })
  clean(): void {
    this.sent.push('cleaned');
  }

  @SwarmSingleton()
  consume(signal: AbortSignal): void {
    this.sent.push(signal.aborted);
  }
}

describe('job discovery', () => {
  it("reads each job's options and binds it to the application's provider instance", async () => {
    const { crons, singletons, problems, app } = await explore({ providers: [Reports] });
    expect(problems).toEqual([]);
    expect(crons).toMatchObject([
      {
        name: 'Reports.send',
        type: '@SwarmCron Reports.send',
        isDisabled: false,
        rerun: false,
        lateMs: 60_000,
      },
      {
        name: 'clean-up',
        type: '@SwarmCron clean-up',
        isDisabled: true,
        rerun: true,
        lateMs: 5,
        timeoutMs: 9,
      },
    ]);
    expect(crons[0]!.schedule.timeZone).toBe('Europe/Berlin');
    expect(singletons).toMatchObject([{ name: 'Reports.consume', type: '@SwarmSingleton Reports.consume' }]);
    crons[0]!.run(tick());
    singletons[0]!.run(tick().signal);
    expect(app.get(Reports).sent).toEqual([0, false]);
  });

  it("warns about an override that lacks its job's decorator", async () => {
    class Audited extends Reports {
      override send(): void {}
      @SwarmSingleton({ disabled: true })
      override consume(): void {}
    }
    const { warnings } = await explore({ providers: [Audited] });
    expect(warnings).toEqual([expect.stringContaining("Audited.send won't run as a job")]);
  });

  it('finds jobs on controllers, values, factories, and base classes, and ignores aliases', async () => {
    class Base {
      @SwarmCron('* * * * *')
      run(): void {}
      @SwarmCron('* * * * *')
      overridden(): void {}
    }
    @Injectable()
    class Derived extends Base {
      override overridden(): void {}
    }
    @Controller()
    class Requests extends Base {}
    class Made extends Base {}
    class Value extends Base {}
    const providers = [
      Derived,
      { provide: 'alias', useExisting: Derived },
      { provide: 'made', useFactory: async () => new Made() },
      { provide: 'value', useValue: new Value() },
    ];
    const { crons, problems } = await explore({ providers, controllers: [Requests] });
    expect(problems).toEqual([]);
    expect(crons.map(({ name }) => name).sort()).toEqual([
      ...['Derived.run', 'Made.overridden', 'Made.run', 'Requests.overridden', 'Requests.run'],
      ...['Value.overridden', 'Value.run'],
    ]);
  });
});

describe('job validation', () => {
  @Injectable({ scope: Scope.REQUEST })
  class PerRequest {
    @SwarmCron('* * * * *')
    run(): void {}
  }
  @Injectable({ scope: Scope.TRANSIENT })
  class Transient extends PerRequest {}
  @Injectable()
  class NeedsRequest {
    constructor(@Inject(REQUEST) readonly request: unknown) {}
    @SwarmSingleton()
    run(): void {}
  }
  @SwarmWorker()
  class Worker extends PerRequest {}
  @Injectable()
  class Static {
    @SwarmCron('* * * * *')
    static run(): void {}
  }
  @Injectable()
  class Twice {
    @SwarmCron('* * * * *', { name: 'same' })
    one(): void {}
    @SwarmCron('* * * * *', { name: 'same' })
    two(): void {}
  }
  @Injectable()
  class Wrong {
    @SwarmCron('x', { timezone: 'UTC', rerun: 1, lateMs: -1, timeoutMs: 0, name: '' } as object)
    run(): void {}
  }

  it.each([
    [
      'on a request-scoped class',
      [PerRequest],
      [/PerRequest is request-scoped; move the method to a service/],
    ],
    ['on a transient class', [Transient], [/Transient is transient; move the method to a service/]],
    [
      'on a class that injects the request',
      [NeedsRequest],
      [/injects REQUEST, which is request-scoped; move/],
    ],
    ['on a worker class', [Worker], [/can't be used on a worker.*use worker\.remind/]],
    ['on a static method', [Static], [/Static\.run.*remove "static"/]],
    ['with a duplicate name', [Twice], [/^Twice\.one and Twice\.two: .*give each a unique \{ name \}/]],
    [
      'with invalid options',
      [Wrong],
      [
        /no option "timezone"; valid options are name, timeZone/,
        /rerun must be/,
        /lateMs must be/,
        /timeoutMs must be/,
        /name must not/,
        /use five fields/,
      ],
    ],
  ])('rejects a job %s', async (_, providers, expected) => {
    const { problems } = await explore({ providers });
    expect(problems).toEqual(expected.map((problem) => expect.stringMatching(problem) as string));
  });

  it('rejects a job whose class is provided by two modules', async () => {
    @Module({ providers: [Reports] })
    class Billing {}
    const { problems } = await explore({ providers: [Reports], imports: [Billing] });
    expect(problems).toHaveLength(3);
    expect(problems[0]).toMatch(
      /^Reports is provided by .*Billing.*; provide the class in one module and export it/,
    );
  });
});

it('warns about a job named after a minified class', async () => {
  const { t: Minified } = {
    t: class {
      run(): void {}
    },
  };
  SwarmCron('* * * * *')(Minified.prototype, 'run', { value: Minified.prototype.run });
  Injectable()(Minified);
  const { warnings } = await explore({ providers: [Minified, Reports] });
  expect(warnings).toEqual([
    expect.stringMatching(/"t\.run".*Pass a \{ name \} to @SwarmCron and @SwarmSingleton/),
  ]);
});
