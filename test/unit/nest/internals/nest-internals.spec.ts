// Tests the undocumented Nest internals that the library relies on. A failure here means that Nest has
// changed one of them.
import 'reflect-metadata';
import {
  type CallHandler,
  type CanActivate,
  Catch,
  createParamDecorator,
  type ExceptionFilter,
  forwardRef,
  Global,
  Inject,
  Injectable,
  Module,
  type ModuleMetadata,
  type OnModuleDestroy,
  type OnModuleInit,
  type PipeTransform,
  Scope,
  type Type,
  UseFilters,
  UseGuards,
  UseInterceptors,
  UsePipes,
} from '@nestjs/common';
import {
  APP_FILTER,
  APP_GUARD,
  DiscoveryModule,
  DiscoveryService,
  ModuleRef,
  ModulesContainer,
} from '@nestjs/core';
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { Test, type TestingModule } from '@nestjs/testing';
import { EMPTY, isObservable } from 'rxjs';
import { describe, expect, it } from 'vitest';
import {
  decoratedParameters,
  handlerPatterns,
  parameterTypes,
} from '../../../../lib/nest/internals/handler-metadata.js';
import { startFirst, stopFirst } from '../../../../lib/nest/internals/hook-order.js';
import {
  injectsTransients,
  moduleRefOf,
  type Provider,
  pathToRequestScope,
} from '../../../../lib/nest/internals/dependencies.js';
import { NestEnhancers, scopedEnhancers } from '../../../../lib/nest/internals/nest-enhancers.js';
import { MessageExecutionContext } from '../../../../lib/nest/pipeline/message-execution-context.js';

@Injectable({ scope: Scope.REQUEST })
class Tenant {}

@Injectable({ scope: Scope.TRANSIENT })
class Buffered {}

class Refusing implements CanActivate {
  canActivate(): boolean {
    return false;
  }
}

/** Creates an application and returns it along with Nest's provider record for `cls`. */
async function provided(
  cls: Type<object>,
  metadata: ModuleMetadata = {},
): Promise<{ app: TestingModule; provider: Provider }> {
  const app = await Test.createTestingModule({
    ...metadata,
    imports: [DiscoveryModule, ...(metadata.imports ?? [])],
    providers: [cls, ...(metadata.providers ?? [])],
  }).compile();
  const wrappers = app.get(DiscoveryService, { strict: false }).getProviders();
  return { app, provider: wrappers.find(({ metatype }) => metatype === cls) as Provider };
}

describe('Nest internals', () => {
  class Worker {
    @MessagePattern('on')
    on(): string {
      return 'done';
    }
  }

  async function replyOf(inheritAppConfig: boolean): Promise<unknown> {
    const { app, provider } = await provided(Worker, {
      providers: [{ provide: APP_GUARD, useClass: Refusing }],
    });
    const enhancers = new NestEnhancers(app.get(ModuleRef), inheritAppConfig);
    const guarded = enhancers.withGuardsAndInterceptors(provider, Worker, 'on', () => 'done');
    return guarded ? await guarded() : 'not guarded';
  }

  it('applies inherited global guards through ModuleRef.container', async () => {
    await expect(replyOf(true)).rejects.toMatchObject({ status: 403 });
  });

  it('hides global guards with Object.create(container) if they are not inherited', async () => {
    expect(await replyOf(false)).toBe('not guarded');
  });

  it('orders startup and shutdown hooks by Module.hooksPriority and Module.distance', async () => {
    const steps: string[] = [];
    const traced = (name: string): Type<object> => {
      class Traced implements OnModuleInit, OnModuleDestroy {
        onModuleInit(): void {
          steps.push(`${name} starts`);
        }
        onModuleDestroy(): void {
          steps.push(`${name} stops`);
        }
      }
      return Traced;
    };
    const [First, Last, Database] = [traced('first'), traced('last'), traced('database')] as const;
    Module({})(First);
    Module({})(Last);
    Global()(Database);
    Module({})(Database);
    @Module({ imports: [Database, First, Last] })
    class App {
      constructor(modules: ModulesContainer) {
        startFirst(modules, First);
        stopFirst(modules, Last);
      }
    }
    const app = await Test.createTestingModule({ imports: [App] }).compile();
    await app.init();
    await app.close();
    expect(steps[0]).toBe('first starts');
    expect(steps[3]).toBe('last stops');
    expect(steps.toSorted()).toHaveLength(6);
  });

  it('distinguishes handled from unhandled errors through invokeCustomFilters', async () => {
    class Known extends Error {}
    class Forgiven extends Error {}
    @Catch(Known)
    class Answering implements ExceptionFilter {
      catch(error: Known): string {
        return `caught ${error.message}`;
      }
    }
    @Catch(Forgiven)
    class Everywhere implements ExceptionFilter {
      catch(): null {
        return null;
      }
    }
    @UseFilters(Answering)
    class Filtered extends Worker {}
    const { app, provider } = await provided(Filtered, {
      providers: [{ provide: APP_FILTER, useClass: Everywhere }],
    });
    const enhancers = new NestEnhancers(app.get(ModuleRef), true);
    const caught = enhancers.exceptionHandlerFor(provider, Filtered, 'on')!;
    const host = new MessageExecutionContext('swarm', Filtered, 'on', undefined, undefined as never);
    const replies = [new Known('it'), new Forgiven(), new Error('other')].map((error) => caught(error, host));
    expect(replies).toEqual(['caught it', null, undefined]);
  });

  it('resolves class-level and parameter-level pipes', async () => {
    class Plus implements PipeTransform {
      transform(value: number): number {
        return value + 1;
      }
    }
    @UsePipes(Plus)
    class Piped extends Worker {}
    const { app, provider } = await provided(Piped);
    const pipes = new NestEnhancers(app.get(ModuleRef), false).pipesFor(provider, Piped, 'on');
    expect([...pipes.shared, ...pipes.resolve([Plus])]).toEqual([expect.any(Plus), expect.any(Plus)]);
  });

  it('detects scoped and unregistered guards, which Nest would skip', async () => {
    @Injectable({ scope: Scope.REQUEST })
    class PerRequest extends Refusing {}
    @Injectable({ scope: Scope.TRANSIENT })
    class PerConsumer extends Refusing {}
    @UseGuards(PerRequest, PerConsumer, Refusing)
    class Guarded extends Worker {}
    const { provider } = await provided(Guarded);
    expect(Object.fromEntries(scopedEnhancers(provider))).toEqual({
      PerRequest: 'request-scoped',
      PerConsumer: 'transient',
    });
    expect(NestEnhancers.unknownEnhancers(provider, Guarded, ['on'])).toEqual([]);
    const { provider: other } = await provided(Worker);
    expect(NestEnhancers.unknownEnhancers(other, Guarded, ['on'])).toEqual([
      'PerRequest',
      'PerConsumer',
      'Refusing',
    ]);
  });

  it('leaves an empty Observable unconverted by overriding transformToResult', async () => {
    const through = { intercept: (_context: unknown, next: CallHandler) => next.handle() };
    @UseInterceptors(through)
    class Intercepted extends Worker {}
    const { app, provider } = await provided(Intercepted);
    const enhancers = new NestEnhancers(app.get(ModuleRef), false);
    const reply = await enhancers.withGuardsAndInterceptors(provider, Intercepted, 'on', () => EMPTY)!();
    expect(isObservable(reply)).toBe(true);
  });

  it('reads the metadata of @MessagePattern and @EventPattern', () => {
    class Handling {
      @MessagePattern(['a', 'b'])
      ask(): void {}
      @EventPattern<string>('c')
      tell(): void {}
      plain(): void {}
    }
    const { ask, tell, plain } = Handling.prototype;
    expect([ask, tell, plain].map((method) => handlerPatterns(method))).toEqual([
      { patterns: ['a', 'b'], accepts: 'message' },
      { patterns: ['c'], accepts: 'event' },
      undefined,
    ]);
  });

  it('reads the metadata of @Payload, @Ctx, and createParamDecorator', () => {
    const Own = createParamDecorator((data: string) => `own ${data}`);
    class Handling {
      @MessagePattern('a')
      ask(
        @Own('x') _own: string,
        @Ctx() _context: object,
        @Payload('field', Number as never) _field: number,
      ): void {}
    }
    const parameters = decoratedParameters(Handling, 'ask').sort((a, b) => a.index - b.index);
    expect(parameters).toMatchObject([
      { index: 0, kind: 'custom', data: 'x' },
      { index: 1, kind: 'context' },
      { index: 2, kind: 'payload', data: 'field', pipes: [Number] },
    ]);
    expect(parameters[0]!.factory?.('x', undefined)).toBe('own x');
    expect(parameterTypes(Handling, 'ask')).toEqual([String, Object, Number]);
  });

  describe('request-scoped dependency detection', () => {
    @Module({ providers: [Tenant], exports: [Tenant] })
    class TenantModule {}
    @Module({ imports: [TenantModule], exports: [TenantModule] })
    class SharedModule {}
    @Module({ providers: [Tenant] })
    class PrivateModule {}

    @Injectable()
    class ByConstructor {
      constructor(readonly tenant: Tenant) {}
    }
    @Injectable()
    class ByProperty {
      @Inject(forwardRef(() => Tenant)) readonly tenant: unknown;
    }
    class ByToken {
      constructor(@Inject('token') readonly value: unknown) {}
    }
    @Injectable()
    class Twice {
      constructor(
        readonly a: ByProperty,
        readonly b: ByConstructor,
      ) {}
    }

    it.each<[string, Type<object>, ModuleMetadata, readonly string[]]>([
      ['in the same module', ByConstructor, { providers: [Tenant] }, ['Tenant']],
      ['in an imported module', ByProperty, { imports: [TenantModule] }, ['Tenant']],
      ['in a re-exported module', ByConstructor, { imports: [SharedModule] }, ['Tenant']],
      [
        'behind a factory',
        ByToken,
        {
          providers: [
            Tenant,
            { provide: 'token', useFactory: () => 1, inject: [{ token: Tenant, optional: true }] },
          ],
        },
        ['token', 'Tenant'],
      ],
      [
        'behind an alias',
        ByToken,
        { providers: [Tenant, { provide: 'token', useExisting: Tenant }] },
        ['token', 'Tenant'],
      ],
      [
        'behind another dependency',
        Twice,
        { providers: [Tenant, ByConstructor, ByProperty] },
        ['ByProperty', 'Tenant'],
      ],
    ])('finds a request-scoped provider %s', async (_title, cls, metadata, way) => {
      const { provider } = await provided(cls, metadata);
      expect(pathToRequestScope(provider)).toEqual(way);
    });

    it('ignores a request-scoped provider that is not exported', async () => {
      const values = { provide: 'token', useValue: 1 };
      const { provider, app } = await provided(ByToken, { imports: [PrivateModule], providers: [values] });
      expect(pathToRequestScope(provider)).toBeUndefined();
      expect(await moduleRefOf(provider)!.create(ByToken)).toMatchObject({ value: 1 });
      await app.close();
    });
  });

  it('detects transient dependencies', async () => {
    @Injectable({ scope: Scope.TRANSIENT })
    class Owner {
      constructor(readonly buffer: Buffered) {}
    }
    @Injectable()
    class Other {}
    @Injectable({ scope: Scope.TRANSIENT })
    class Sharing {
      constructor(readonly other: Other) {}
    }
    const { provider: owner } = await provided(Owner, { providers: [Buffered] });
    const { provider: sharing } = await provided(Sharing, { providers: [Other] });
    expect([owner, sharing].map(injectsTransients)).toEqual([true, false]);
  });
});
