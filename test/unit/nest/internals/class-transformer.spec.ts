import 'reflect-metadata';
import { describe, expect, it } from 'vitest';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { copy, send } from './public-codec.js';

class User {
  name = 'Ada';
  @Exclude() hash: unknown = 'secret';
}
const ADA = { name: 'Ada' };

class Card {
  @Transform(({ value }) => String(value).slice(2)) digits = '123456';
}

class Price {
  readonly #cents = 1999;
  toJSON() {
    return this.#cents / 100;
  }
}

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

it("ignores what is wrong with a hidden field, and reports a visible field's path", () => {
  const user = Object.assign(new User(), { hash: [() => {}, 'x'.repeat(9_000_000)] });
  expect(copy([user, 'x'.repeat(5_000_000)])).toHaveProperty('0', ADA);
  expect(() => copy(Object.assign(user, { self: user }))).toThrow(/answer\.self.*circular/);
  expect(() => copy({ photo: new Blob(['a']) })).toThrow(/answer\.photo.*Blob/);
});

it('hides the fields of the class that a discriminator names', () => {
  class Team {
    @Type(() => Object, { discriminator: { property: 'kind', subTypes: [{ name: 'user', value: User }] } })
    members = [new User()];
  }
  expect(copy(new Team())).toEqual({ members: [{ ...ADA, kind: 'user' }] });
});

it('applies @Type() to the values of an object that is declared as a Map', () => {
  class Team {
    byId = { a: { ...new User() }, hash: { ...new User() } };
  }
  Reflect.defineMetadata('design:type', Map, Team.prototype, 'byId');
  Type(() => User)(Team.prototype, 'byId');
  expect(copy(new Team())).toStrictEqual({ byId: { a: ADA, hash: ADA } });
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

it('renames fields and adds exposed getters, like a controller', () => {
  class Profile extends User {
    @Expose({ name: 'user_id' }) id = 1;
    price = new Price();
    @Expose() get initial() {
      return this.name[0];
    }
  }
  expect(copy(new Profile())).toStrictEqual({ ...ADA, user_id: 1, price: 19.99, initial: 'A' });
});

it('applies @Transform() once', () => {
  class Converted extends Card {
    toJSON() {
      return instanceToPlain(this);
    }
  }
  class Wallet {
    @Type(() => Card) cards = [new Card(), { ...new Card() }, new Converted()];
  }
  expect(copy(new Wallet())).toEqual({ cards: [1, 2, 3].map(() => ({ digits: '3456' })) });
});

describe('for a user, a toJSON()', () => {
  it('runs once, on the original, and its result is converted', () => {
    class Post {
      #calls = 0;
      toJSON() {
        return { calls: ++this.#calls, author: new User(), at: new Date(1) };
      }
    }
    expect(copy(new Post())).toStrictEqual({ calls: 1, author: ADA, at: new Date(1) });
  });

  it('can return or spread its own object', () => {
    class Itself {
      a = 1;
      toJSON() {
        return this;
      }
    }
    class Spread {
      a = 1;
      toJSON = (): object => ({ ...this });
    }
    expect(copy([new Itself(), new Spread()])).toStrictEqual([{ a: 1 }, { a: 1 }]);
  });

  it('counts on a plain object too', () => {
    const user = Object.defineProperty({ ...new User() }, 'toJSON', { value: () => ADA });
    expect(copy({ user, all: [user] })).toEqual({ user: ADA, all: [ADA] });
  });

  it.each([
    ['has', Object.assign(new User(), { toJSON: () => ({}) }), 'User', 'User'],
    ['holds', Object.assign(new Price(), { cards: new Map([[1, [new Card()]]]) }), 'Price', 'Card'],
  ])('is refused if its object %s decorated fields', (_, value, outer, inner) => {
    expect(() => copy({ items: [value] })).toThrow(
      `answer.items[0]: the toJSON() of ${outer} would bypass the class-transformer decorators of ${inner}: remove that method`,
    );
  });

  it('is refused if it copies a decorated instance from a getter', () => {
    class Post {
      readonly #author = new User();
      get author() {
        return this.#author;
      }
      toJSON() {
        return { author: { ...this.author } };
      }
    }
    expect(() => copy(new Post())).toThrow('would bypass the class-transformer decorators of User');
  });

  it('is refused if it adds a field to instanceToPlain(this)', () => {
    class Leaking extends User {
      toJSON() {
        return { ...(instanceToPlain(this) as object), hash: this.hash };
      }
    }
    expect(() => copy(new Leaking())).toThrow('would bypass');
  });

  it("is refused if it replaces an ORM's method with instanceToPlain(this)", () => {
    class Model {
      dataValues = { hash: 'secret' };
      toJSON(): unknown {
        return this.dataValues;
      }
    }
    class Member extends Model {
      @Exclude() get hash() {
        return this.dataValues.hash;
      }
      override toJSON() {
        return instanceToPlain(this);
      }
    }
    expect(() => copy(new Member())).toThrow('hide the fields in toJSON() or with your ORM');
  });

  it('is refused if instanceToPlain(this) would ignore the method of an object that it holds', () => {
    class Booking {
      margin = 'secret';
      toJSON() {
        return {};
      }
    }
    class Order extends User {
      bookings = [new Booking()];
      toJSON() {
        return instanceToPlain(this);
      }
    }
    expect(() => copy(new Order())).toThrow('would bypass the toJSON() of Booking');
  });

  it('is checked again in each message', () => {
    const price = Object.assign(new Price(), { owner: {} });
    expect(copy(price)).toBe(19.99);
    price.owner = new User();
    expect(() => copy(price)).toThrow('would bypass');
  });

  it('causes work in proportion to the reply, although each row can reach all others', () => {
    const readsFor = (length: number) => {
      let reads = 0;
      const rows: object[] = Array.from({ length }, () =>
        Object.defineProperty(new Price(), 'rows', { enumerable: true, get: () => ++reads && rows }),
      );
      copy(rows);
      return reads;
    };
    expect(readsFor(100)).toBe(100 * readsFor(1));
  });
});

describe.each([copy, send])('for anyone else, through %o,', (transfer) => {
  class Session {
    constructor(readonly token?: string) {}
    id = 1;
    toJSON() {
      return { id: this.id };
    }
  }

  it.each(['flatten', 'reply', 'public'] as const)('an ID or a decimal is its JSON: %s', (instances) => {
    const value = [new Price(), new URL('https://example.com'), new Date(1), Buffer.from('a')];
    expect(transfer(value, instances)).toStrictEqual([19.99, 'https://example.com/', value[2], value[3]]);
  });

  it.each(['flatten', 'reply', 'public'] as const)(
    'an instance with only getters is refused: %s',
    (instances) => {
      class Money {
        readonly #cents = 1;
        get cents() {
          return this.#cents;
        }
      }
      class Euros extends Money {}
      class Empty {}
      expect(() => transfer([new Euros()], instances)).toThrow(
        'answer[0]: is an instance of Euros that has only getters',
      );
      expect(transfer([new Empty()], instances)).toStrictEqual([{}]);
    },
  );

  it.each([new User(), new Card(), new Session()])('a reply with %o is refused', (value) => {
    expect(() => transfer({ value }, 'reply')).toThrow(
      new RegExp(`^answer.value: a copy of ${value.constructor.name} would lose .*ref.as\\(user\\)`),
    );
  });

  it('a payload is refused if an instance hides a field', () => {
    class Private {
      readonly #id = 1;
      toJSON() {
        return { id: this.#id };
      }
    }
    class Article {
      @Type(() => User) authors = [{ ...new User() }];
    }
    class Masked {
      @Transform(() => '*', { toPlainOnly: true }) number = '4242';
    }
    for (const value of [new User(), new Session('secret'), new Private(), new Article(), new Masked()])
      expect(() => transfer([value], 'flatten')).toThrow(/^answer\[0\]: a copy of .*pass plain data/);
  });

  it('a payload can have a DTO that parses its input, or whose hidden fields are unset', () => {
    const value = [new Card(), new Session(), Object.assign(new User(), { hash: undefined })];
    expect(transfer(value, 'flatten')).toEqual([{ digits: '123456' }, { id: 1 }, ADA]);
  });
});

it('never lets an ID into the state, where it would change its type', () => {
  expect(() => copy([new Price()], 'refuse')).toThrow('is an instance of Price');
});
