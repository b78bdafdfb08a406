import { ParseIntPipe, UsePipes } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { SwarmContext, SwarmWorker } from '../../../../lib/index.js';
import { define, explore, problemsOf, send } from './explore.js';

const CONTEXT = expect.objectContaining({ from: 'a@127.0.0.1:1' }) as unknown;

@SwarmWorker()
class Account {
  @MessagePattern('bare')
  bare(cents: number, ctx: SwarmContext) {
    return [cents, ctx];
  }

  @MessagePattern('onlyCtx')
  onlyCtx(cents: number, @Ctx() ctx: SwarmContext) {
    return [cents, ctx];
  }

  @MessagePattern('onlyPayload')
  onlyPayload(@Payload() cents: number, ctx: SwarmContext) {
    return [cents, ctx];
  }

  @MessagePattern('defaultSecond')
  defaultSecond(cents: number, fee = 0) {
    return [cents, fee];
  }

  @MessagePattern('primitiveSecond')
  primitiveSecond(cents: number, note?: string) {
    return [cents, note];
  }

  @MessagePattern('defaultFirst')
  defaultFirst(cents = 1, @Ctx() ctx: SwarmContext) {
    return [cents, ctx];
  }

  @MessagePattern('twoDefaults')
  twoDefaults(cents: number = 1, fee: number = 0) {
    return [cents, fee];
  }

  @MessagePattern('ctxThird')
  ctxThird(cents: number, options: object | undefined, @Ctx() ctx: SwarmContext) {
    return [cents, options, ctx];
  }
}

@SwarmWorker()
@UsePipes(ParseIntPipe)
class PipedAccount extends Account {}

it.each([
  ['bare', [5, CONTEXT]],
  ['onlyCtx', [5, CONTEXT]],
  ['onlyPayload', [5, CONTEXT]],
  ['defaultSecond', [5, 0]],
  ['primitiveSecond', [5, undefined]],
  ['defaultFirst', [5, CONTEXT]],
  ['twoDefaults', [5, 0]],
  ['ctxThird', [5, undefined, CONTEXT]],
])('fills the parameters of %s, with and without a pipe', async (method, args) => {
  expect(await send(await define(Account), new Account(), method, 5)).toEqual(args);
  expect(await send(await define(PipedAccount), new PipedAccount(), method, '5')).toEqual(args);
});

it('rejects a second parameter that a default value or a wrapper hides', async () => {
  const Wrapped: MethodDecorator = (_target, _key, descriptor: PropertyDescriptor) => {
    const method = descriptor.value as (...args: unknown[]) => unknown;
    descriptor.value = (...args: unknown[]) => method(...args);
  };
  @SwarmWorker()
  class Hidden {
    @MessagePattern('add')
    add(_count = 1, _ctx: SwarmContext) {}

    @MessagePattern('traced')
    @Wrapped
    traced(_count: number, _ctx: SwarmContext) {}
  }
  expect(await problemsOf({ providers: [Hidden] })).toEqual([
    expect.stringMatching(/^Hidden\.add: .* decorate it with @Ctx\(\)/),
    expect.stringMatching(/^Hidden\.traced: .* decorate it with @Ctx\(\)/),
  ]);
});

it('rejects an undecorated payload after @Ctx(), also for a local object', async () => {
  class Swapped {
    @MessagePattern('add')
    add(@Ctx() _ctx: SwarmContext, _count: number) {}
  }
  const { explorer } = await explore({});
  expect(() => explorer.definitionFor(new Swapped())).toThrow(
    'Swapped.add: its second parameter would get nothing; decorate it with @Payload()',
  );
});
