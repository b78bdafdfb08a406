// A `toJSON()` can put a field anywhere in its result. Each field must keep the rules of the object that it came from.
import 'reflect-metadata';
import { beforeEach, expect, it } from 'vitest';
import { SwarmMap } from '../../../../lib/index.js';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { createPublicCodec, forgetClassStrategies } from './public-codec.js';

beforeEach(forgetClassStrategies);

const { copy } = await createPublicCodec();
const replyOf = <T extends object>(entity: T, toJson: (entity: T) => unknown) =>
  copy(Object.defineProperty(entity, 'toJSON', { value: () => toJson(entity) }));
const spread = (object: object) => ({ ...object });

class Account {
  holder = 'Ada';
  bank = 'First';
  @Transform(() => '*') iban = 'DE02';
}
const ACCOUNT = { holder: 'Ada', bank: 'First', iban: '*' };
const payment = () => ({ number: 1, iban: 'DE02', account: new Account() });

it('masks a field that equals one that toJSON() has read and left out', () => {
  const reply = replyOf(payment(), ({ iban, number, account }) => iban && { payer: { number, ...account } });
  expect(reply).toStrictEqual({ payer: { number: 1, ...ACCOUNT } });
});

it('masks a field that takes the place of an equal, unread one', () => {
  expect(replyOf(payment(), ({ account }) => spread(account))).toStrictEqual(ACCOUNT);
});

it("keeps the entity's own field among those of a related one", () => {
  const reply = replyOf(payment(), ({ account, iban }) => ({ ...account, iban }));
  expect(reply).toStrictEqual({ ...ACCOUNT, iban: 'DE02' });
});

it('masks the right item of a reordered list of different classes', () => {
  const shop = { holder: 'Shop', iban: 'DE02' };
  const reply = replyOf({ all: [shop, new Account()] }, ({ all }) => ({ all: all.toReversed().map(spread) }));
  expect(reply).toStrictEqual({ all: [ACCOUNT, shop] });
});

it('keeps a masked field that class-transformer puts in the place of a hidden one', () => {
  class Closed {
    @Exclude() iban = 'DE03';
  }
  const entity = { all: [new Closed(), new Account()] };
  expect(replyOf(entity, ({ all }) => ({ all: instanceToPlain(all.slice(1)) }))).toEqual({ all: [ACCOUNT] });
});

it("applies the rules of an ORM's columns to their clones in an envelope", () => {
  class Row {
    dataValues = { account: spread(new Account()), codes: [1, 2] };
    @Type(() => Account) get account() {
      return this.dataValues.account;
    }
    @Exclude() get codes() {
      return this.dataValues.codes;
    }
  }
  const reply = replyOf(new Row(), ({ dataValues }) => ({ data: structuredClone(dataValues) }));
  expect(reply).toStrictEqual({ data: { account: ACCOUNT } });
});

it('masks the items of a Set and a Map behind getters', () => {
  class Bank {
    get all() {
      return new Set([new Account()]);
    }
    get byId() {
      return new Map([['a', new Account()]]);
    }
  }
  const toJson = ({ all, byId }: Bank) => ({ all: [...all].map(spread), byId: { a: { ...byId.get('a') } } });
  expect(replyOf(new Bank(), toJson)).toStrictEqual({ all: [ACCOUNT], byId: { a: ACCOUNT } });
});

it("calls the toJSON() of a Map's subclass", () => {
  class Vault extends Map {
    toJSON() {
      return [...this.keys()];
    }
  }
  const entity = { vault: new Vault().set('key', 'secret') };
  expect(replyOf(entity, ({ vault }) => ({ keys: vault }))).toStrictEqual({ keys: ['key'] });
});

it.each(['all', 'moved'])("doesn't call a getter that toJSON() avoids (%s)", (key) => {
  let calls = 0;
  class Unloaded extends Account {
    get title() {
      calls++;
      throw new Error('not loaded');
    }
  }
  Exclude()(class {});
  const reply = replyOf({ all: [new Unloaded(), new Unloaded()] }, ({ all }) => ({
    [key]: all.map(({ iban }) => ({ title: null, iban })),
  }));
  expect(reply).toStrictEqual({ [key]: [1, 2].map(() => ({ title: null, iban: '*' })) });
  expect(calls).toBe(0);
});

it("ignores a related entity's hidden getter that throws", () => {
  class Unloaded {
    @Exclude() get title() {
      throw new Error('not loaded');
    }
  }
  const reply = replyOf({ title: 'Hello', author: new Unloaded() }, (post) => ({ data: spread(post) }));
  expect(reply).toStrictEqual({ data: { title: 'Hello', author: {} } });
});

it("doesn't convert a hidden relation whose ID toJSON() returns", () => {
  class Line {
    @Exclude() order = { id: 1, toJSON: () => expect.unreachable() };
  }
  const reply = replyOf(new Line(), ({ order }) => ({ data: { order: { id: order.id } } }));
  expect(reply).toStrictEqual({ data: { order: { id: 1 } } });
});

it("keeps a list that class-transformer renames to a hidden one's name", () => {
  class Post {
    @Exclude() tags = ['public', 'internal'];
    @Expose({ name: 'tags' }) shown = ['public'];
  }
  expect(replyOf(new Post(), instanceToPlain)).toStrictEqual({ tags: ['public'] });
});

it("keeps the entity's ID in an envelope, although a related row hides an equal one", () => {
  class Row {
    dataValues = { id: 1, name: 'Ada' };
    @Exclude() get id() {
      return this.dataValues.id;
    }
  }
  const post = { id: 1, row: new Row() };
  const reply = replyOf(post, ({ id, row }) => ({ data: { id, by: spread(row.dataValues) } }));
  expect(reply).toStrictEqual({ data: { id: 1, by: { name: 'Ada' } } });
});

it.each([1, 2])("keeps the entity's ID %i next to the fields of an instance that hides its own", (id) => {
  class Product {
    @Exclude() id = 1;
    name = 'Lamp';
  }
  const reply = replyOf({ id, product: new Product() }, ({ product, ...item }) => ({
    data: { of: { id: product.id, name: product.name }, id: item.id, name: product.name },
  }));
  expect(reply).toStrictEqual({ data: { of: { name: 'Lamp' }, id, name: 'Lamp' } });
});

it("applies @Type() to a sealed entity's own getter", () => {
  class Row {}
  Type(() => Account)(Row.prototype, 'account');
  const account = spread(new Account());
  const row = Object.defineProperty(new Row(), 'account', { enumerable: true, get: () => account });
  const reply = replyOf({ row: Object.seal(row) }, (page) => ({ data: structuredClone(page.row) }));
  expect(reply).toStrictEqual({ data: { account: ACCOUNT } });
});

it.each([false, true])('keeps renamed plain data that equals a masked field (frozen: %s)', (isFrozen) => {
  const payee = { iban: 'DE02', parent: { iban: 'DE02' } };
  const account = Object.assign(new Account(), { payees: [isFrozen ? Object.freeze(payee) : payee] });
  const reply = replyOf(account, ({ iban, payees }) => ({ iban, items: payees }));
  expect(reply).toStrictEqual({ iban: '*', items: [payee] });
});

it('hides and masks the fields of a cached result in each reply, even after they have changed', () => {
  class Payment {
    account = new Account();
    @Type(() => Account) raw = spread(new Account());
    @Exclude() pin = 1;
    #cached?: object;
    toJSON() {
      return (this.#cached ??= { ...this.account, payers: [{ ...this.account, pin: this.pin }, this.raw] });
    }
  }
  const value = new Payment();
  for (const iban of ['DE02', 'DE02', 'DE03']) {
    value.account.iban = iban;
    expect(copy(value)).toStrictEqual({ ...ACCOUNT, payers: [ACCOUNT, ACCOUNT] });
  }
});

it("masks a copy that the entity's own getter has made", () => {
  const entity = {
    account: new Account(),
    get card() {
      return spread(this.account);
    },
  };
  expect(replyOf(entity, ({ card }) => ({ owner: card }))).toStrictEqual({ owner: ACCOUNT });
});

it('omits the frozen entities that toJSON() has removed from a list', () => {
  class Locked {
    @Exclude() pin = 1;
    constructor(readonly id: number) {}
  }
  const entity = { all: [1, 2].map((id) => Object.freeze(new Locked(id))) };
  expect(replyOf(entity, ({ all }) => all.pop() && { all })).toStrictEqual({ all: [{ id: 1 }] });
});

it('applies @Type() to the values of a map that becomes an object', () => {
  class Bank {
    @Type(() => Account) stored = new SwarmMap<string, object>().set('a', spread(new Account()));
    @Type(() => Account) native = new Map(this.stored);
  }
  const reply = replyOf(new Bank(), ({ stored, native }) => ({ stored, native: Object.fromEntries(native) }));
  expect(reply).toStrictEqual({ stored: { a: ACCOUNT }, native: { a: ACCOUNT } });
});

it('masks the fields that toJSON() writes to an object that it reuses', () => {
  const data = { iban: '' };
  for (const iban of ['DE02', 'DE03']) {
    const entity = { data, account: Object.assign(new Account(), { iban }) };
    expect(replyOf(entity, (one) => [Object.assign(one.data, one.account)])).toStrictEqual([ACCOUNT]);
  }
});

it("masks a related entity's cached result for each entity that returns it", () => {
  class Cached extends Account {
    #json?: object;
    toJSON() {
      return (this.#json ??= spread(this));
    }
  }
  const account = new Cached();
  expect(copy(account)).toStrictEqual(ACCOUNT);
  expect(replyOf({ account }, (one) => ({ payer: one.account.toJSON() }))).toStrictEqual({ payer: ACCOUNT });
});

it('passes a mask its own entity, although another has written to the same object', () => {
  class Card {
    @Transform(({ obj }) => obj['holder']) pin = 0;
    constructor(readonly holder: string) {}
  }
  const shared = {};
  for (const holder of ['Ada', 'Grace'])
    expect(replyOf(new Card(holder), ({ pin }) => Object.assign(shared, { pin }))).toEqual({ pin: holder });
});

it("hides and masks the fields that toJSON() copies from the entity's raw row", () => {
  class Row extends Account {
    @Exclude() pin = 1;
    @Exclude() raw = { ...new Account(), pin: 1 };
  }
  expect(replyOf(new Row(), ({ raw }) => spread(raw))).toStrictEqual(ACCOUNT);
  expect(replyOf({ row: new Row() }, ({ row }) => ({ row: spread(row.raw) }))).toEqual({ row: ACCOUNT });
});

it('hides the fields of a frozen entity whose arrow function returns it', () => {
  class Frozen {
    id = 1;
    @Exclude() toJSON = () => this;
    @Exclude() pin = 1;
  }
  expect(copy(Object.freeze(new Frozen()))).toStrictEqual({ id: 1 });
});

it("doesn't call a toJSON() again that has copied itself into its result", () => {
  class Spreading extends Account {
    toJSON = () => ({ ...this });
  }
  expect(copy(new Spreading())).toStrictEqual(ACCOUNT);
});

it('masks a field if a public one is just as likely to be its source', () => {
  const reply = replyOf(payment(), ({ iban, account }) => iban && { payer: { iban: account.iban } });
  expect(reply).toStrictEqual({ payer: { iban: '*' } });
});

it("keeps a related object's field that equals the entity's masked one", () => {
  const account = Object.assign(new Account(), { payee: payment() });
  const reply = replyOf(account, ({ iban, payee }) => ({ to: { iban: payee.iban }, iban }));
  expect(reply).toStrictEqual({ to: { iban: 'DE02' }, iban: '*' });
});

it('masks the nested objects of a cached result that toJSON() spreads', () => {
  const page = {
    account: new Account(),
    cached: undefined as object | undefined,
    toJSON(): object {
      return { ...(this.cached ??= { payers: [spread(this.account)] }) };
    },
  };
  expect([copy(page), copy(page)]).toStrictEqual([{ payers: [ACCOUNT] }, { payers: [ACCOUNT] }]);
});

it("applies a Map's @Type() to the one value that takes its place", () => {
  class Bank {
    @Type(() => Account) byId = new Map([['a', spread(new Account())]]);
  }
  expect(replyOf(new Bank(), ({ byId }) => ({ byId: byId.get('a') }))).toStrictEqual({ byId: ACCOUNT });
});

it('masks a copy that toJSON() stores, and then reads from the entity', () => {
  const cache = new Map();
  const reply = replyOf({ ...payment(), cache }, (one) => {
    cache.set(1, spread(one.account));
    return { payer: one.cache.get(1) };
  });
  expect(reply).toStrictEqual({ payer: ACCOUNT });
});

it('forgets the @Type() of an object that has left its field', () => {
  class Bank {
    @Type(() => Account) closed = [spread(new Account())];
    open: object[] = [];
    toJSON() {
      return [...this.closed, ...this.open];
    }
  }
  const bank = new Bank();
  expect(copy(bank)).toStrictEqual([ACCOUNT]);
  bank.open = bank.closed.splice(0);
  expect(copy(bank)).toStrictEqual(bank.open);
});

it.each<[string, <T>(all: T[]) => T[]]>([
  ['filters', (all) => all.slice(1)],
  ['reorders', (all) => all.toReversed()],
])('masks the plain items of a list with @Type() that toJSON() %s', (_, select) => {
  class Bank {
    @Type(() => Account) all = ['DE02', 'DE03'].map((iban) => ({ holder: 'Ada', bank: 'First', iban }));
  }
  const reply = replyOf(new Bank(), ({ all }) => ({ all: select(all) }));
  expect(reply).toStrictEqual({ all: select([ACCOUNT, ACCOUNT]) });
});

class Line {
  id = 1;
  name = 'Lamp';
  @Exclude() total = 500;
}
const order = () => ({ id: 1, lines: [new Line()] });

it("keeps a computed total that equals the only line's hidden one", () => {
  const reply = replyOf(order(), ({ id, lines }) => ({
    id,
    total: lines.reduce((sum, { total }) => sum + total, 0),
  }));
  expect(reply).toStrictEqual({ id: 1, total: 500 });
});

it('hides a number that toJSON() copies along with another field of its object', () => {
  const reply = replyOf(order(), ({ id, lines }) => ({ id, name: lines[0]!.name, total: lines[0]!.total }));
  expect(reply).toStrictEqual({ id: 1, name: 'Lamp' });
});

it('keeps a public field that equals one that class-transformer has masked in an envelope', () => {
  class Invoice {
    @Transform(({ value }) => `inv_${value}`) id = 7;
  }
  const entity = { invoice: new Invoice(), products: [{ id: 7 }] };
  const reply = replyOf(entity, ({ invoice, products }) => ({
    data: instanceToPlain({ invoice, products }),
  }));
  expect(reply).toStrictEqual({ data: { invoice: { id: 'inv_7' }, products: [{ id: 7 }] } });
});

it("keeps renamed plain data that equals the entity's field, which class-transformer has masked", () => {
  class Paying extends Account {
    @Exclude() payees = [{ iban: 'DE02' }];
    toJSON() {
      return { ...(instanceToPlain(this) as object), items: this.payees };
    }
  }
  expect(copy(new Paying())).toStrictEqual({ ...ACCOUNT, items: [{ iban: 'DE02' }] });
});
