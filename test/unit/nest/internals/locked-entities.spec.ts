// A `toJSON()` can freeze an entity while its hidden fields are non-enumerable.
import 'reflect-metadata';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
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

class Roster extends Array<User> {
  title = 'untitled';
}

const roles = new WeakMap<User, string>();

@SwarmWorker()
class Team {
  @SwarmState({
    pack: (users: Roster) => ({
      title: users.title,
      rows: Array.from(users, (user) => ({ hash: user.hash, role: roles.get(user) })),
    }),
    unpack: (saved: object) => Object.assign(new Roster(), { saved }),
  })
  users: Roster & { saved?: object } = new Roster();

  @MessagePattern('add')
  add(hash: string) {
    const user = Object.assign(new User(), { hash });
    roles.set(user, 'admin');
    this.users.title = 'red';
    this.users.push(user);
    return user;
  }

  @MessagePattern('saved')
  saved() {
    return this.users.saved;
  }
}

it('passes pack the original of a locked entity, and of its container', async () => {
  const team = await createTestWorker(Team);
  onTestFinished(() => team.close());
  expect(await team.as({ id: 1 }).call('add', 'first')).toEqual({ name: 'Ada' });
  await team.as({ id: 1 }).call('add', 'second');
  await team.restart();
  const rows = ['first', 'second'].map((hash) => ({ hash, role: 'admin' }));
  expect(await team.ref.call('saved')).toEqual({ title: 'red', rows });
});

it('warns about an entity that toJSON() locks, but not about one that was frozen already', () => {
  advice.length = 0;
  copy(freeze(new User()));
  expect(advice).toEqual([]);
  copy(new User());
  expect(advice).toMatchObject([{ id: 'hidden-fields', subject: 'User.frozen' }]);
});
