// A `toJSON()` can store an entity's copy in the application's own data, and then return that data.
import { beforeEach, describe, expect, it } from 'vitest';
import { Exclude, Transform } from '../../../support/class-transformer.js';
import { createPublicCodec, forgetClassStrategies } from './public-codec.js';

beforeEach(forgetClassStrategies);

const { copy } = await createPublicCodec();

class User {
  @Transform(({ value }) => `a*${String(value).length}`) email = 'ada@example.com';
  @Exclude() hash = 'secret';
}
const MASKED = { email: 'a*15' };
class Box {
  constructor(public user: object) {}
}

/** `around` puts a user into a container, and `store` replaces the user with its copy. */
const shape = <T>(name: string, around: (user: object) => T, store: (order: { data: T }) => unknown) => ({
  name,
  expected: copy({ data: around(MASKED) }),
  make: () => ({ data: around(new User()) }),
  store: store as (order: unknown) => unknown,
});
const inField = ({ data }: { data: Box }) => (data.user = { ...data.user });

function withToJson<T extends object>(order: T, change: (order: T) => unknown): T {
  return Object.defineProperty(order, 'toJSON', {
    value(this: T) {
      change(this);
      return { ...this };
    },
  });
}

describe.each([
  shape(
    'its own field',
    (user) => user,
    (order) => (order.data = { ...order.data }),
  ),
  shape(
    'a new array',
    (user) => [user],
    (order) => (order.data = [{ ...order.data[0] }]),
  ),
  shape(
    'an array',
    (user) => [user],
    ({ data }) => (data[0] = { ...data[0] }),
  ),
  shape(
    'a Map',
    (user) => new Map([[1, user]]),
    ({ data }) => data.set(1, { ...data.get(1) }),
  ),
  shape(
    'a Set',
    (user) => new Set([user]),
    ({ data }) => [...data].map((user) => data.add({ ...user }).delete(user)),
  ),
  shape(
    'a rebuilt container',
    (user) => [{ user }],
    (order) => (order.data = [{ user: { ...order.data[0]!.user } }]),
  ),
  shape('a plain object', (user) => ({ user }), inField),
  shape('a sealed object', (user) => Object.seal({ user }), inField),
  shape('an instance', (user) => new Box(user), inField),
  shape(
    'an item of a frozen object',
    (user) => Object.freeze({ all: [{ user }] }),
    ({ data }) => inField({ data: data.all[0]! }),
  ),
])('a toJSON() that stores a copy in $name', ({ make, store, expected }) => {
  it('sends the masked value each time', () => {
    const order = withToJson(make(), store);
    expect([copy(order), copy([order, order])]).toStrictEqual([expected, [expected, expected]]);
  });

  it('leaves the entity in its place', () => {
    const order = withToJson(make(), store);
    copy(order);
    expect(order).toStrictEqual(make());
  });
});

it('masks a copy that toJSON() adds once, in each reply', () => {
  const order = { user: new User(), buyer: undefined as unknown, log: [] as unknown[] };
  withToJson(order, () => [(order.buyer ??= { ...order.user }), (order.log[0] ??= { ...order.user })]);
  const expected = { user: MASKED, buyer: MASKED, log: [MASKED] };
  expect([copy(order), copy(order)]).toStrictEqual([expected, expected]);
});

it("doesn't bring back the entities that toJSON() has taken from a queue", () => {
  const order = { drained: [new User()], replaced: [new User()] };
  copy(withToJson(order, () => [order.drained.splice(0), (order.replaced = [])]));
  expect([order.drained, order.replaced]).toEqual([[], []]);
});

it('keeps a summary that toJSON() has put in the place of an entity once', () => {
  const order = { user: new User() as object, isRedacted: false };
  withToJson(
    order,
    () =>
      order.isRedacted || Object.assign(order, { user: { isKnown: Boolean(order.user) }, isRedacted: true }),
  );
  copy(order);
  expect(copy(order)).toStrictEqual({ user: { isKnown: true }, isRedacted: true });
});

it('keeps the untouched fields of changed data, although they equal masked ones', () => {
  const { email } = new User();
  const order = { user: new User(), meta: { email, contact: { email } } };
  withToJson(order, ({ user, meta }) => Object.assign(meta, { by: { ...user } }));
  expect(copy(order)).toStrictEqual({ user: MASKED, meta: { email, contact: { email }, by: MASKED } });
});
