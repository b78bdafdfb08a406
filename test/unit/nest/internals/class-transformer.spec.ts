import 'reflect-metadata';
import { beforeEach, expect, it } from 'vitest';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { createPublicCodec, forgetClassStrategies } from './public-codec.js';

beforeEach(forgetClassStrategies);

const { advice, codec, copy } = await createPublicCodec();

class User {
  name = 'Ada';
  @Exclude() hash: unknown = 'secret';
}
const ADA = { name: 'Ada' };

it('hides the same fields as instanceToPlain', () => {
  const onClass = [() => {}, Exclude(), Expose()];
  const onField = [
    ...onClass,
    Exclude({ toPlainOnly: true }),
    Exclude({ toClassOnly: true }),
    Expose({ toClassOnly: true }),
    Expose({ groups: ['admin'] }),
  ];
  for (const strategy of onClass)
    for (const inherited of onField)
      for (const own of onField) {
        class Base {
          field = 1;
        }
        class Derived extends Base {
          other = 2;
        }
        inherited(Base.prototype, 'field');
        own(Derived.prototype, 'field');
        strategy(Derived);
        expect(copy(new Derived())).toStrictEqual(instanceToPlain(new Derived()));
      }
});

it('converts instances at any depth, and keeps the built-in types', () => {
  const around = (user: object) => [new Map([[user, new Set([{ user }])]]), new Date(1), Buffer.from('a')];
  expect(copy(around(new User()))).toStrictEqual(around(ADA));
});

it('applies the class of @Type() to plain objects', () => {
  class Team {
    @Type(() => User) lead = { ...new User() };
    @Type(() => User) members = [{ ...new User() }];
    @Type(() => User) byId = new Map([[1, { ...new User() }]]);
    @Type(() => Date) since = new Date(1);
  }
  expect(copy(new Team())).toStrictEqual({
    lead: ADA,
    members: [ADA],
    byId: new Map([[1, ADA]]),
    since: new Date(1),
  });
});

it("uses toJSON(), which can't undo a decorator", () => {
  class Id {
    bytes = Buffer.from('a');
    toJSON() {
      return this.bytes.toString('hex');
    }
  }
  class Spread extends User {
    toJSON() {
      return { ...this, id: new Id(), friend: new User() };
    }
  }
  class Itself extends User {
    toJSON() {
      return this;
    }
  }
  expect(copy([new Spread(), new Itself()])).toStrictEqual([{ ...ADA, id: '61', friend: ADA }, ADA]);
});

it("ignores what is wrong with a hidden field, and reports a visible field's path", () => {
  const user = Object.assign(new User(), { hash: [() => {}, 'x'.repeat(9_000_000)] });
  expect(copy([user, 'x'.repeat(5_000_000)])).toHaveProperty('0', ADA);
  expect(() => copy(Object.assign(user, { self: user }))).toThrow(/answer\.self.*circular/);
  expect(() => copy({ photo: new Blob(['a']) })).toThrow(/answer\.photo.*Blob/);
});

it("reports each flattened class once, and doesn't let its toJSON() change the value", () => {
  class Deleting {
    hash?: string = 'secret';
    toJSON() {
      delete this.hash;
      return this;
    }
  }
  copy(Object.assign(new User(), { hash: undefined }), 'flatten');
  expect(advice).toEqual([]);
  expect(copy([new User(), new User(), new Deleting()], 'flatten')).toMatchObject(
    [1, 2, 3].map(() => ({ hash: 'secret' })),
  );
  expect(advice.map(({ subject }) => subject)).toEqual(['User', 'Deleting']);
});

it('hides the fields that toJSON() spreads into nested objects, but lets it read them', () => {
  class Wrapped extends User {
    friends = [new User()];
    toJSON() {
      return { data: { ...this }, first: { ...this.friends[0] }, hasHash: this.hash !== undefined };
    }
  }
  expect(copy(new Wrapped())).toStrictEqual({ data: { ...ADA, friends: [ADA] }, first: ADA, hasHash: true });
});

it('hides those fields even if toJSON() reads a private one', () => {
  class Versioned extends User {
    readonly #version = 2;
    toJSON() {
      return { version: this.#version, data: [{ ...this }] };
    }
  }
  expect(copy(new Versioned())).toStrictEqual({ version: 2, data: [ADA] });
});

it('applies @Transform() once', () => {
  class Card {
    @Transform(({ value }) => String(value).slice(2)) digits = '123456';
  }
  class Spread extends Card {
    toJSON() {
      return { ...this };
    }
  }
  class Converted extends Card {
    toJSON() {
      return instanceToPlain(this);
    }
  }
  class Wallet {
    @Type(() => Card) cards = [new Card(), { ...new Card() }, new Spread(), new Converted()];
  }
  expect(copy(new Wallet())).toEqual({ cards: [1, 2, 3, 4].map(() => ({ digits: '3456' })) });
});

it('masks a field wherever toJSON() has copied it', () => {
  class Card {
    @Transform(({ value }) => `*${String(value).slice(-1)}`) number = '123';
  }
  class Receipt {
    card = new Card();
    toJSON() {
      return { paid: [{ ...this.card }], card: this.card };
    }
  }
  expect(copy(new Receipt())).toEqual({ paid: [{ number: '*3' }], card: { number: '*3' } });
});

it('hides the fields of the class that a discriminator names', () => {
  class Team {
    @Type(() => Object, { discriminator: { property: 'kind', subTypes: [{ name: 'user', value: User }] } })
    members = [{ kind: 'user', hash: 'secret' }];
  }
  expect(copy(new Team())).toEqual({ members: [{ kind: 'user' }] });
});

it("calls a plain object's toJSON(), for users only", () => {
  const user = Object.defineProperty({ ...new User() }, 'toJSON', { value: () => ADA });
  expect(copy({ user, all: [user] })).toEqual({ user: ADA, all: [ADA] });
  expect(copy(user, 'flatten')).toEqual({ name: 'Ada', hash: 'secret' });
});

it('applies @Type() to the values of an object that is declared as a Map', () => {
  class Team {
    byId = { a: { ...new User() }, hash: { ...new User() } };
  }
  Reflect.defineMetadata('design:type', Map, Team.prototype, 'byId');
  Type(() => User)(Team.prototype, 'byId');
  expect(copy(new Team())).toStrictEqual({ byId: { a: ADA, hash: ADA } });
});

it('hides a field from a toJSON() that renames all keys', () => {
  const shout = (object: object) => Object.entries(object).map(([key]) => key.toUpperCase());
  class Page {
    users = [Object.freeze(new User())];
    toJSON() {
      return this.users.map(shout);
    }
  }
  expect(copy(new Page())).toEqual([['NAME']]);
});

it('masks the right items of a list that toJSON() has reordered', () => {
  class Line {
    @Transform(({ value }) => value / 100) price: number;
    constructor(price: number) {
      this.price = price;
    }
  }
  for (const convert of [instanceToPlain, (line: Line) => ({ ...line }), ({ price }: Line) => ({ price })]) {
    class Basket {
      lines = [new Line(500), new Line(50_000)];
      toJSON() {
        return { lines: this.lines.toReversed().map((line) => convert(line)) };
      }
    }
    expect(copy(new Basket())).toEqual({ lines: [{ price: 500 }, { price: 5 }] });
  }
});

it('passes a mask the right item of a reordered list whose values are equal', () => {
  class Line {
    @Transform(({ value, obj }) => (obj['currency'] === 'JPY' ? value : value / 100)) price = 500;
    constructor(readonly currency: string) {}
  }
  class Basket {
    lines = [new Line('EUR'), new Line('JPY')];
    toJSON() {
      return { lines: this.lines.toReversed().map((line) => Object.assign({}, line)) };
    }
  }
  expect(copy(new Basket())).toEqual({ lines: instanceToPlain(new Basket().lines.toReversed()) });
});

it('lets toJSON() delete a field', () => {
  class Deleting extends User {
    token?: string = 'secret';
    toJSON() {
      Reflect.deleteProperty(this, 'token');
      return { data: { ...this } };
    }
  }
  expect(copy(new Deleting())).toStrictEqual({ data: ADA });
});

it('reports a cycle through toJSON() or @Type()', () => {
  class Link {
    @Type(() => Link) next: unknown = this;
  }
  class Spread {
    next = this;
    toJSON() {
      return { ...this };
    }
  }
  for (const value of [new Link(), new Spread()]) expect(() => copy(value)).toThrow(/answer\.next.*circular/);
});

it("hides the fields of an entity behind MikroORM's Ref, which converts the original", () => {
  const entity = new User();
  const author = { __helper: { entity } };
  class Post extends User {
    author = author;
    toJSON() {
      const writer = { ...this.author['__helper'].entity };
      return { ...this, author: { ...entity }, writer, isOriginal: this.author === author };
    }
  }
  expect(copy(new Post())).toStrictEqual({ ...ADA, author: ADA, writer: ADA, isOriginal: true });
});

it("applies @Type() to the fields that another class's toJSON() adds", () => {
  class Team {
    @Type(() => User) lead = { toJSON: () => ({ ...new User() }) };
  }
  expect(copy(new Team())).toStrictEqual({ lead: ADA });
});

class Account extends User {
  @Transform(() => '*') iban = 'secret';
  @Exclude() props = { pin: 'secret' };
  @Transform(() => '*') get pin() {
    return this.props.pin;
  }
}
class Envelope {
  constructor(readonly data: unknown) {}
}
const ACCOUNT = { ...ADA, iban: '*' };

it.each<[string, (account: Account) => unknown, unknown]>([
  ['puts them into a new instance', (account) => new Envelope({ ...account }), { data: ACCOUNT }],
  ['clones them', (account) => structuredClone(account), ACCOUNT],
  ['writes, and then lists them', (account) => Object.keys(Object.assign(account, ADA)), ['name', 'iban']],
  ['copies the object behind a getter', ({ props }) => ({ ...props }), { pin: '*' }],
])('hides and masks fields if toJSON() %s', (_, convert, expected) => {
  class Statement {
    totals = new Map([[new Account(), 1]]);
    toJSON() {
      return [...this.totals.keys()].map(convert);
    }
  }
  expect(copy(new Statement())).toStrictEqual([expected]);
});

it('masks the fields that an arrow function copies', () => {
  class Statement {
    account = new Account();
    toJSON = () => ({ iban: this.account.iban });
  }
  expect(copy(new Statement())).toStrictEqual({ iban: '*' });
});

function changing<T>(field: T, mask: (value: T) => unknown, change: (value: T) => unknown): object {
  class Changing {
    @Transform(({ value }) => mask(value)) field = field;
    toJSON() {
      return { field: change(this.field) };
    }
  }
  return new Changing();
}
const lastTwo = (value: unknown) => String(value).slice(-2);
const NOTES = [{ text: 'secret', isInternal: true }, { text: 'hi' }];
const publicNotes = (notes: typeof NOTES) => notes.filter((note) => !note.isInternal);
const textsOf = (notes: typeof NOTES) => notes.map(({ text }) => ({ text }));

it.each([
  ['clones', changing(NOTES, publicNotes, structuredClone)],
  ['converts from a bigint', changing(12_345n, lastTwo, String)],
  [
    'converts from a date',
    changing(
      new Date(0),
      (day) => day.getUTCFullYear(),
      (day) => day.toISOString(),
    ),
  ],
  ['masks in the same way', changing('secret42', lastTwo, lastTwo)],
])('masks a field that toJSON() %s', (_, value) => {
  expect(copy(value)).toStrictEqual(instanceToPlain(value));
});

it.each([
  ['removes', changing('secret', String, () => null)],
  ['shortens', changing('secret', String, lastTwo)],
  ['filters', changing(NOTES, textsOf, publicNotes)],
  [
    'formats',
    changing(
      1999,
      (cents) => cents / 100,
      (cents) => `$${cents / 100}`,
    ),
  ],
])('keeps what toJSON() computes if it %s a field with @Transform()', (_, value) => {
  expect(copy(value)).toStrictEqual(JSON.parse(JSON.stringify(value)));
});

it('masks the right items of a list that toJSON() has filtered and formatted', () => {
  class Card {
    @Transform(({ value }) => lastTwo(value)) number = 0;
  }
  class Wallet {
    cards = [111, 222, 333].map((number) => Object.assign(new Card(), { number }));
    toJSON() {
      return { cards: this.cards.slice(1).map(({ number }) => ({ number: String(number) })) };
    }
  }
  expect(copy(new Wallet())).toStrictEqual({ cards: [{ number: '22' }, { number: '33' }] });
});

it("keeps a public field that equals a related object's hidden one", () => {
  class Commit {
    author = Object.assign(new User(), { hash: 1 });
    toJSON() {
      return { hash: 1, author: instanceToPlain(this.author) };
    }
  }
  expect(copy(new Commit())).toStrictEqual({ hash: 1, author: ADA });
});

it("keeps a field that class-transformer renames to a hidden one's name", () => {
  class Renaming extends User {
    @Expose({ name: 'hash' }) digest = 'public';
    toJSON() {
      return instanceToPlain(this);
    }
  }
  expect(copy(new Renaming())).toStrictEqual({ ...ADA, hash: 'public' });
});

it("hides the fields that a related object's arrow function copies", () => {
  class Author extends User {
    toJSON = () => ({ name: this.name, hash: this.hash });
  }
  class Post {
    author = new Author();
    toJSON() {
      return { writer: this.author.toJSON() };
    }
  }
  expect(copy(new Post())).toStrictEqual({ writer: ADA });
});

it('lets toJSON() compare objects by identity, and change others once', () => {
  const guest = { rights: ['read'] };
  class Member extends User {
    role = guest;
    log = { days: [1, 2] };
    toJSON() {
      this.log.days.push(3);
      return this.role === guest ? { log: this.log } : { ...this };
    }
  }
  expect(copy(new Member())).toStrictEqual({ log: { days: [1, 2, 3] } });
});

it('calls toJSON() once, on the original, which can compare any object', () => {
  const admin = Object.assign(new User(), { rights: Array.from({ length: 1000 }, (_, id) => ({ id })) });
  class Post extends User {
    author = admin;
    #calls = 0;
    toJSON() {
      return { calls: ++this.#calls, isOfficial: this.author === admin, keys: Object.keys(this) };
    }
  }
  expect(copy(new Post())).toStrictEqual({ calls: 1, isOfficial: true, keys: ['name', 'author'] });
});

it('restores the fields of all objects, even if toJSON() overwrites them and throws', () => {
  class Failing extends User {
    friend = new User();
    toJSON() {
      this.hash = undefined;
      this.friend.name = 'Ada L.';
      throw new Error(this.friend.name);
    }
  }
  const value = new Failing();
  const fields = () => [value, value.friend].map((one) => Object.getOwnPropertyDescriptors(one));
  const before = fields();
  expect(() => copy(value)).toThrow(/Ada/);
  expect(fields()).toStrictEqual(before);
});

it('transforms a field once if toJSON() moves it into a class with the same mask', () => {
  class Line {
    @Transform(({ value }) => value / 100) price: number;
    constructor(price: number) {
      this.price = price;
    }
  }
  class Basket {
    lines = [new Line(500), new Line(50_000)];
    toJSON() {
      return this.lines.map(({ price }) => new Line(price));
    }
  }
  expect(copy(new Basket())).toStrictEqual([{ price: 5 }, { price: 500 }]);
});

it.each([false, true])('applies @Type() to plain objects that toJSON() moves (frozen: %s)', (isFrozen) => {
  const plain = <T>(value: T) => (isFrozen ? Object.freeze({ ...value }) : { ...value });
  const account = plain(new Account());
  class Team {
    @Type(() => Account) members = [account];
  }
  class View {
    @Type(() => Team) team = plain(new Team());
    toJSON() {
      const { members } = this.team;
      return { ...members[0], first: members[0], all: members, copies: [{ ...members[0] }] };
    }
  }
  expect(copy({ view: new View(), own: account })).toStrictEqual({
    view: { ...ACCOUNT, first: ACCOUNT, all: [ACCOUNT], copies: [ACCOUNT] },
    own: { ...new Account() },
  });
});

it.each(['freeze', 'seal'] as const)('leaves entities whole if toJSON() calls %s() on them', (lock) => {
  const original = Object[lock];
  function lockAll<T>(value: T): T {
    if (!Object.isFrozen(value)) Object.values(Object[lock as 'seal'](value) as object).forEach(lockAll);
    return value;
  }
  class Member {
    @Exclude() hash = 'secret';
    account = new Account();
    sponsor: unknown = lock === 'freeze' ? this : null;
    toJSON() {
      return Object.freeze({ ...lockAll(this), sponsor: 1 });
    }
  }
  const member = new Member();
  const fields = () => [member, member.account].map((one) => Object.getOwnPropertyDescriptors(one));
  const before = fields();
  expect(copy(member)).toStrictEqual({ account: ACCOUNT, sponsor: 1 });
  expect(fields()).toStrictEqual(before);
  expect(Object[lock]).toBe(original);
});

it.each([Object.freeze, Object.seal])('sends workers a whole entity that a saved %o has locked', (lock) => {
  class Member extends User {
    toJSON() {
      return { ...(lock(this) as object) };
    }
  }
  const member = new Member();
  expect([copy(member), copy(member)]).toStrictEqual([ADA, ADA]);
  if (lock === Object.seal) member.hash = 'changed';
  const whole = { ...ADA, hash: lock === Object.seal ? 'changed' : 'secret' };
  const bytes = codec.encode(member, { root: 'data', instances: 'flatten', maxBytes: 1000 });
  expect([copy(member, 'flatten'), codec.decode(bytes)]).toStrictEqual([whole, whole]);
});

it('hides and keeps a field if a toJSON() with private fields renames or deletes it', () => {
  class Versioned extends User {
    readonly #version = 2;
    toJSON() {
      const entries = Object.entries(this).map(([key, value]) => [key.toUpperCase(), value]);
      delete this.hash;
      return { ...Object.fromEntries(entries), version: this.#version };
    }
  }
  const user = new Versioned();
  expect([copy(user), user.hash]).toStrictEqual([{ NAME: 'Ada', version: 2 }, 'secret']);
});

const team = () => ({ token: 'secret', office: { byId: new Map([[1, new User()]]) } });

it.each<[string, (one: ReturnType<typeof team>) => unknown]>([
  ['deletes a field', (one) => Reflect.deleteProperty(one, 'token')],
  ['clears a field', (one) => Reflect.set(one, 'token', null)],
  ['removes the entity', (one) => Reflect.deleteProperty(one.office, 'byId')],
])('restores the objects around an entity with hidden fields if toJSON() %s', (_, change) => {
  const page = {
    team: team(),
    toJSON() {
      change(this.team);
      return null;
    },
  };
  copy(page);
  expect(page.team).toStrictEqual(team());
});

it('keeps an ID that toJSON() assigns, and a deletion that leads to no hidden field', () => {
  class Post {
    id: number | undefined = undefined;
    author = new User();
    flash: { text?: string } = { text: 'Saved' };
    toJSON() {
      delete this.flash.text;
      return (this.id ??= 1);
    }
  }
  const post = new Post();
  copy(post);
  expect([post.id, post.flash]).toStrictEqual([1, {}]);
});
