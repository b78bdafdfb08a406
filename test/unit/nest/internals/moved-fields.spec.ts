// A `toJSON()` can put a field anywhere in its result. Each field must keep the rules of the object that it came from.
import 'reflect-metadata';
import { beforeEach, expect, it } from 'vitest';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import { loadClassRules } from '../../../../lib/nest/internals/class-transformer.js';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { forgetClassStrategies } from './class-strategies.js';

beforeEach(forgetClassStrategies);

const classes = await loadClassRules(new QuietLogger());
const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) }, classes });

function replyOf<T extends object>(entity: T, toJson: (entity: T) => unknown): unknown {
  const value = Object.defineProperty(entity, 'toJSON', { value: () => toJson(entity) });
  return codec.copy(value, { root: 'answer', instances: 'public', maxBytes: 100_000 });
}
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

it("applies @Type() to a sealed entity's own getter", () => {
  class Row {}
  Type(() => Account)(Row.prototype, 'account');
  const account = spread(new Account());
  const row = Object.defineProperty(new Row(), 'account', { enumerable: true, get: () => account });
  const reply = replyOf({ row: Object.seal(row) }, (page) => ({ data: structuredClone(page.row) }));
  expect(reply).toStrictEqual({ data: { account: ACCOUNT } });
});
