// A `toJSON()` can freeze an entity while its hidden fields are non-enumerable.
import 'reflect-metadata';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { packWhole } from '../../../../lib/common/payload/hidden/locked-entities.js';
import { SwarmState, SwarmWorker } from '../../../../lib/index.js';
import { createTestWorker } from '../../../../lib/testing/index.js';
import { Exclude } from '../../../support/class-transformer.js';
import { createPublicCodec } from './public-codec.js';

const { advice, copy } = await createPublicCodec();
const { freeze } = Object;

class User {
  name = 'Ada';
  @Exclude() hash = 'initial';
  toJSON() {
    return { name: (freeze(this) as User).name };
  }
}

@SwarmWorker()
class Team {
  @SwarmState({
    pack: (users: User[]) => users.map((user) => ({ ...user })),
    unpack: (rows: object[]) => rows.map((row) => Object.assign(new User(), row)),
  })
  users: User[] = [];

  @MessagePattern('add')
  add(hash: string) {
    this.users.push(Object.assign(new User(), { hash }));
    return this.users;
  }

  @MessagePattern('hashes')
  hashes() {
    return this.users.map(({ hash }) => hash);
  }
}

it("saves a locked entity's hidden fields through a pack that spreads it", async () => {
  const team = await createTestWorker(Team);
  onTestFinished(() => team.close());
  expect(await team.as({ id: 1 }).call('add', 'first')).toEqual([{ name: 'Ada' }]);
  await team.as({ id: 1 }).call('add', 'second');
  await team.restart();
  expect(await team.ref.call('hashes')).toEqual(['first', 'second']);
});

it('keeps the references between locked entities', () => {
  class Married extends User {
    @Exclude() spouse?: Married;
  }
  const [one, other] = [new Married(), new Married()];
  [one.spouse, other.spouse] = [other, one];
  copy([one, other]);
  const pack = (all: Married[]) => all.map((user) => ({ ...user, spouse: all.indexOf(user.spouse!) }));
  expect(packWhole(pack, [one, other])).toEqual(
    [1, 0].map((spouse) => ({ name: 'Ada', hash: 'initial', spouse })),
  );
});

it('passes the original to a pack that needs private fields, or has no locked entity', () => {
  class Versioned extends User {
    readonly #version = 2;
    static readonly pack = (user: Versioned) => [user.#version, user.hash];
  }
  const [locked, open] = [new Versioned(), [new User()]];
  copy(locked);
  expect(packWhole(Versioned.pack, locked)).toEqual([2, 'initial']);
  expect(packWhole((value) => value, open)).toBe(open);
});

it('warns about an entity that toJSON() locks, but not about one that was frozen already', () => {
  advice.length = 0;
  copy(freeze(new User()));
  expect(advice).toEqual([]);
  copy(new User());
  expect(advice).toMatchObject([{ id: 'hidden-fields', subject: 'User.frozen' }]);
});
