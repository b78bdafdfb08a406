import {
  type ArgumentsHost,
  type CallHandler,
  type CanActivate,
  Catch,
  createParamDecorator,
  type ExceptionFilter,
  type ExecutionContext,
  Injectable,
  Logger,
  type NestInterceptor,
  ParseIntPipe,
  type PipeTransform,
  SetMetadata,
  UseFilters,
  UseGuards,
  UseInterceptors,
  UsePipes,
} from '@nestjs/common';
import { APP_GUARD, APP_PIPE, Reflector } from '@nestjs/core';
import { Ctx, EventPattern, MessagePattern, Payload, RpcException } from '@nestjs/microservices';
import {
  concatMap,
  defaultIfEmpty,
  EMPTY,
  finalize,
  map,
  NEVER,
  of,
  pipe,
  take,
  throwError,
  timeout,
  toArray,
  type OperatorFunction,
} from 'rxjs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { SwarmWorker } from '../../../../lib/nest/pipeline/index.js';
import { isSwarmContext } from '../../../../lib/nest/pipeline/is-swarm-context.js';
import type { SwarmContext } from '../../../../lib/kernel/workers/api/swarm-context.js';
import { define, message, send } from './explore.js';
import { gate, hostOf } from '../../kernel/workers/support/host.js';
import { eventually } from '../../../support/eventually.js';

afterEach(() => {
  vi.restoreAllMocks();
});

describe('a handler without enhancers', () => {
  const Upper = createParamDecorator(async (suffix: string, context: ExecutionContext) => {
    return `${String(context.switchToRpc().getData()).toUpperCase()}${suffix}`;
  });

  @SwarmWorker()
  class Plain {
    seen: unknown;

    @MessagePattern('both')
    both(@Ctx() context: SwarmContext, @Payload() value: number): unknown {
      this.seen = context;
      return value + 1;
    }

    @MessagePattern('field')
    field(@Payload('a') a: number, @Payload('b') b: number): number {
      return a + b;
    }

    @MessagePattern('undecorated')
    undecorated(value: number, context: SwarmContext): unknown {
      return [value, context.pattern];
    }

    @MessagePattern('custom')
    custom(@Upper('!') text: string): string {
      return text;
    }

    @MessagePattern('many')
    many() {
      return of(1, 2, 3);
    }

    @MessagePattern('none')
    none() {
      return EMPTY;
    }

    @MessagePattern('later')
    async later() {
      return of('later');
    }

    @MessagePattern('broken')
    broken(): never {
      throw new RpcException('broken');
    }

    @EventPattern(['one', 'two'])
    onEvent(): string {
      return 'event';
    }

    undecoratedMethod(): void {}
  }

  it('receives the payload and context through parameter decorators', async () => {
    const definition = await define(Plain);
    const plain = new Plain();
    const context = message();
    expect(definition.handler('both')!.invoke(plain, 1, context)).toBe(2);
    expect(plain.seen).toBe(context);
    expect(await send(definition, plain, 'field', { a: 1, b: 2 })).toBe(3);
    await expect(send(definition, plain, 'field')).resolves.toBeNaN();
    expect(await send(definition, plain, 'undecorated', 5)).toEqual([5, 'undecorated']);
    expect(await send(definition, plain, 'custom', 'a')).toBe('A!');
  });

  it('replies synchronously if the method is synchronous', async () => {
    const definition = await define(Plain);
    expect(definition.handler('both')!.invoke(new Plain(), 1, message())).toBe(2);
  });

  it("replies with an Observable's last value, or undefined if it's empty", async () => {
    const definition = await define(Plain);
    expect(await send(definition, new Plain(), 'many')).toBe(3);
    expect(await send(definition, new Plain(), 'none')).toBeUndefined();
    expect(await send(definition, new Plain(), 'later')).toBe('later');
  });

  it("propagates the method's error", async () => {
    const definition = await define(Plain);
    await expect(send(definition, new Plain(), 'broken')).rejects.toThrow(new RpcException('broken'));
  });

  it('matches each pattern and its method name, unlike an undecorated method', async () => {
    const definition = await define(Plain);
    expect(definition.handler('one')).toBe(definition.handler('two'));
    expect(definition.handler('onEvent')).toBe(definition.handler('one'));
    expect(definition.handler('one')?.accepts).toBe('event');
    expect(definition.handler('both')?.accepts).toBe('message');
    expect(definition.handler('undecoratedMethod')).toBeUndefined();
    expect(definition.handler('constructor')).toBeUndefined();
    expect(definition.handler('__proto__')).toBeUndefined();
  });
});

const Roles = (...roles: string[]) => SetMetadata('roles', roles);

describe('a handler with enhancers', () => {
  const seen: unknown[] = [];

  @Injectable()
  class Users {
    readonly allowed = 'admin';
  }

  @Injectable()
  class RolesGuard implements CanActivate {
    constructor(
      private readonly reflector: Reflector,
      private readonly users: Users,
    ) {}

    canActivate(context: ExecutionContext): boolean {
      seen.push([
        context.getType<string>(),
        isSwarmContext(context),
        context.getClass().name,
        context.getHandler().name,
        context.getArgs().length,
        context.switchToRpc().getData<unknown>(),
        context.switchToRpc().getContext<SwarmContext>().pattern,
      ]);
      return this.reflector.get<string[]>('roles', context.getHandler()).includes(this.users.allowed);
    }
  }

  class Doubled implements NestInterceptor {
    intercept(_context: ExecutionContext, next: CallHandler) {
      return next.handle().pipe(map((value: number) => value * 2));
    }
  }

  class Emptied implements NestInterceptor {
    intercept() {
      return EMPTY;
    }
  }

  class TooMuch extends Error {}

  @Catch(TooMuch)
  class Forgiving implements ExceptionFilter {
    catch(error: TooMuch, host: ArgumentsHost): unknown {
      return of('first', `forgiven ${error.message} of ${String(host.switchToRpc().getData())}`);
    }
  }

  @Catch()
  class Translating implements ExceptionFilter {
    catch(error: Error): unknown {
      return throwError(() => new RpcException(`translated ${error.message}`));
    }
  }

  @Catch()
  class Silent implements ExceptionFilter {
    catch(): void {}
  }

  @Catch()
  class Nothing implements ExceptionFilter {
    catch(): null {
      return null;
    }
  }

  class Plus implements PipeTransform {
    transform(value: number): number {
      return value + 1;
    }
  }

  @SwarmWorker()
  class Guarded {
    total = 0;

    @MessagePattern('add')
    @UseGuards(RolesGuard)
    @Roles('admin')
    add(@Payload(ParseIntPipe) value: number): number {
      return (this.total += value);
    }

    @MessagePattern('forbidden')
    @UseGuards(RolesGuard)
    @Roles('nobody')
    forbidden(): void {
      this.total = -1;
    }

    @MessagePattern('doubled')
    @UseInterceptors(Doubled)
    doubled(value: number) {
      return of(0, value);
    }

    @MessagePattern('emptied')
    @UseInterceptors(Emptied)
    emptied(): number {
      return 1;
    }

    @MessagePattern('piped')
    @UsePipes(ParseIntPipe, Plus)
    piped(@Payload('n', Plus) value: number, @Ctx() context: SwarmContext): unknown {
      return [value, context.pattern];
    }

    @MessagePattern('filtered')
    @UseFilters(Forgiving)
    filtered(value: number): never {
      throw value > 1 ? new TooMuch('it') : new Error('other');
    }

    @MessagePattern('translated')
    @UseFilters(Translating)
    async translated(): Promise<never> {
      throw new Error('it');
    }

    @MessagePattern('silent')
    @UseFilters(Silent)
    silent(): never {
      throw new Error('kept');
    }

    @MessagePattern('null')
    @UseFilters(Nothing)
    null(): never {
      throw new Error('answered');
    }

    @MessagePattern('none')
    @UseFilters(Silent)
    none() {
      return EMPTY;
    }
  }

  const defineGuarded = () => define(Guarded, { providers: [Users] });

  it('runs on the right instance', async () => {
    const definition = await defineGuarded();
    const [a, b] = [new Guarded(), new Guarded()];
    expect(await Promise.all([1, 2, 3].map((n) => send(definition, a, 'add', String(n))))).toEqual([1, 3, 6]);
    expect(await send(definition, b, 'add', '10')).toBe(10);
    expect([a.total, b.total]).toEqual([6, 10]);
  });

  it('gives guards the context type, class, method, payload, and SwarmContext', async () => {
    const definition = await defineGuarded();
    seen.length = 0;
    await send(definition, new Guarded(), 'add', '7');
    expect(seen).toEqual([['swarm', true, 'Guarded', 'add', 2, '7', 'add']]);
  });

  it('rejects a message that a guard denies', async () => {
    const definition = await defineGuarded();
    const guarded = new Guarded();
    await expect(send(definition, guarded, 'forbidden')).rejects.toMatchObject({ status: 403 });
    expect(guarded.total).toBe(0);
  });

  it('replies with the last value from its interceptors, or undefined', async () => {
    const definition = await defineGuarded();
    expect(await send(definition, new Guarded(), 'doubled', 4)).toBe(8);
    expect(await send(definition, new Guarded(), 'emptied')).toBeUndefined();
    expect(await send(definition, new Guarded(), 'none')).toBeUndefined();
  });

  it('applies method and parameter pipes to the payload but not the context', async () => {
    const definition = await defineGuarded();
    expect(await send(definition, new Guarded(), 'piped', { n: '40' })).toEqual([42, 'piped']);
    await expect(send(definition, new Guarded(), 'piped', { n: 'x' })).rejects.toMatchObject({ status: 400 });
    await expect(send(definition, new Guarded(), 'add', 'x')).rejects.toMatchObject({ status: 400 });
  });

  it("replies with a filter's result, and throws unhandled or rethrown errors", async () => {
    const definition = await defineGuarded();
    expect(await send(definition, new Guarded(), 'filtered', 2)).toBe('forgiven it of 2');
    await expect(send(definition, new Guarded(), 'filtered', 1)).rejects.toThrow('other');
    await expect(send(definition, new Guarded(), 'translated')).rejects.toThrow('translated it');
    await expect(send(definition, new Guarded(), 'silent')).rejects.toThrow('kept');
    expect(await send(definition, new Guarded(), 'null')).toBeNull();
  });

  it('leaves error logging to the worker host', async () => {
    const error = vi.spyOn(Logger.prototype, 'error').mockImplementation(() => {});
    const definition = await defineGuarded();
    await expect(send(definition, new Guarded(), 'filtered', 1)).rejects.toThrow('other');
    await expect(send(definition, new Guarded(), 'add', 'x')).rejects.toThrow();
    expect(error).not.toHaveBeenCalled();
  });
});

/** Returns a decorator for an interceptor that applies `operator` to the handler's result. */
const Piped = (operator: OperatorFunction<unknown, unknown>) =>
  UseInterceptors({
    intercept: (_context: ExecutionContext, next: CallHandler) => next.handle().pipe(operator),
  });

describe('an interceptor', () => {
  @SwarmWorker()
  class Streaming {
    @MessagePattern('first')
    @Piped(take(1))
    first() {
      return of(1, 2, 3);
    }

    @MessagePattern('all')
    @Piped(toArray())
    async all() {
      return of(1, 2, 3);
    }

    @MessagePattern('none')
    @Piped(defaultIfEmpty('nothing'))
    none() {
      return EMPTY;
    }
  }

  it("receives every value of a handler's Observable, as in a controller", async () => {
    const definition = await define(Streaming);
    const replies = ['first', 'all', 'none'].map((pattern) => send(definition, new Streaming(), pattern));
    expect(await Promise.all(replies)).toEqual([1, [1, 2, 3], 'nothing']);
  });
});

describe('a handler whose caller has timed out', () => {
  const story: unknown[] = [];
  const work = gate();
  const late = gate();

  @SwarmWorker()
  class Slow {
    @MessagePattern('impatient')
    @Piped(timeout(5))
    async impatient() {
      story.push('begins');
      await work.wait;
      story.push('ends');
    }

    @MessagePattern('endless')
    endless() {
      return NEVER.pipe(finalize(() => story.push('unsubscribed')));
    }

    @MessagePattern('intercepted')
    @Piped(map((value) => value))
    intercepted() {
      return this.endless();
    }

    @MessagePattern('committed')
    @Piped(
      pipe(
        concatMap(async () => story.push('commits')),
        finalize(() => story.push('released')),
      ),
    )
    async committed() {
      await late.wait;
      story.push('ends');
    }

    @MessagePattern('next')
    next() {
      return story.push('next');
    }
  }

  /** Creates a new instance of the slow worker and clears the recorded steps. */
  async function slow() {
    const { handler } = await define(Slow);
    story.length = 0;
    const parts = hostOf({ handler, create: () => new Slow(), start: undefined as never });
    await parts.start();
    return parts;
  }

  it('blocks the next message until it finishes, even if an interceptor has replied', async () => {
    const { send: ask, scheduler, host, stateOf } = await slow();
    const reply = ask('impatient');
    const next = ask('next');
    await scheduler.advance(0);
    await eventually(() => expect(reply).toEqual({ error: 'ERR_SWARM_REMOTE' }));
    await scheduler.advance(0);
    expect([story, next, await stateOf(host.pause('lamp', 1_000))]).toEqual([['begins'], {}, 'pending']);
    host.resume('lamp');
    work.open();
    await eventually(() => expect(story).toEqual(['begins', 'ends', 'next']));
  });

  it("still runs its interceptors' operators", async () => {
    const { send: ask, scheduler, runtime } = await slow();
    ask('committed', { deadline: runtime.now() + 1_000 });
    ask('next');
    await scheduler.advance(2_000);
    expect(story).toEqual([]);
    late.open();
    await eventually(() => expect(story).toEqual(['ends', 'commits', 'released', 'next']));
  });

  it.each(['endless', 'intercepted'])('has its Observable unsubscribed (%s)', async (pattern) => {
    const { send: ask, scheduler, runtime, logger } = await slow();
    ask(pattern, { deadline: runtime.now() + 1_000 });
    ask('next');
    await scheduler.advance(0);
    await new Promise(setImmediate);
    await scheduler.advance(1_000);
    expect(story).toEqual([]);
    await scheduler.advance(100);
    await eventually(() => expect(story).toEqual(['unsubscribed', 'next']));
    expect(logger.lines).toEqual([]);
  });
});

describe('global enhancers', () => {
  class Nobody implements CanActivate {
    canActivate(): boolean {
      return false;
    }
  }
  class Shout implements PipeTransform {
    transform(value: unknown): unknown {
      return typeof value === 'string' ? value.toUpperCase() : value;
    }
  }

  @SwarmWorker()
  class Open {
    @MessagePattern('say')
    say(@Payload() text: string): string {
      return text;
    }
  }

  it('do not apply by default', async () => {
    const definition = await define(Open, { providers: [{ provide: APP_GUARD, useClass: Nobody }] });
    expect(await send(definition, new Open(), 'say', 'a')).toBe('a');
  });

  it('apply with inheritAppConfig', async () => {
    const guarded = await define(Open, { providers: [{ provide: APP_GUARD, useClass: Nobody }] }, true);
    await expect(send(guarded, new Open(), 'say', 'a')).rejects.toMatchObject({ status: 403 });
    const piped = await define(Open, { providers: [{ provide: APP_PIPE, useClass: Shout }] }, true);
    expect(await send(piped, new Open(), 'say', 'a')).toBe('A');
  });
});
