// Passes the values whose rules differ from 0.7.0's through an upgrade and a rollback.
import { Inject } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import type { WorkerRef } from '../../../lib/index.js';
import { openDatabase, type OpenStore } from './support/open-database.js';
import { bootApp } from '../../support/boot-app.js';
import { type Build, loadBuild } from '../../released/support/stores.js';

async function startApplication(build: Build, openStore: OpenStore) {
  const { library, stores } = await loadBuild(build);
  const { SwarmMap, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } = library;

  @SwarmWorker({ type: 'Game' })
  class Game {
    @Inject(SwarmRegistry) private readonly registry!: InstanceType<typeof SwarmRegistry>;
    @SwarmState() private players = [{ points: 0 }];
    @SwarmState() private turn = this.players[0]!;
    @SwarmState() private viewers = new Set<WorkerRef>();
    @SwarmState() private readonly tables = new SwarmMap<string, { rounds: number; refs: Set<WorkerRef> }>();

    @MessagePattern('add')
    add(@Payload() points: number) {
      this.turn.points += points;
      if (this.tables.has('main')) this.tables.update('main', (table) => void table.rounds++);
      if (points < 0) throw new Error('no cheating');
      return { player: this.players[0]!.points, turn: this.turn.points, viewers: this.viewers.size };
    }

    @MessagePattern('watch')
    watch(@Payload() name: string) {
      this.viewers.add(this.registry.ref(name, Game));
      this.tables.set('main', { rounds: 0, refs: this.tables.get('main')?.refs ?? new Set(this.viewers) });
    }
  }

  const options = { cluster: 'shop', discovery: [], store: openStore(stores) };
  const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Game] });
  return { close: () => app.close(), game: app.get(SwarmRegistry).ref('game', Game) };
}

it('opens and saves a Set of refs from 0.7.0, but refuses another ref', async () => {
  const { openStore } = await openDatabase('sqlite');
  const old = await startApplication('0.7.0', openStore);
  await old.game.call('watch', 'ann');
  await old.close();

  const { game } = await startApplication('current', openStore);
  expect(await game.call('add', 1)).toMatchObject({ turn: 1, viewers: 1 });
  await expect(game.call('watch', 'bob')).rejects.toThrow('is a ref');
  await expect(game.call('add', -1)).rejects.toThrow('no cheating');
  expect(await game.call('add', 1)).toMatchObject({ turn: 2, viewers: 1 });
});

it.each([
  ['keeps the sharing that 0.7.0 has left alone', 0, { player: 6, turn: 6 }],
  ['keeps the copies that 0.7.0 has made differ', 2, { player: 5, turn: 8 }],
])('%s', async (_, points, expected) => {
  const { openStore } = await openDatabase('sqlite');
  const first = await startApplication('current', openStore);
  await first.game.call('add', 5);
  await first.close();

  const old = await startApplication('0.7.0', openStore);
  await old.game.call('watch', 'ann');
  expect(await old.game.call('add', points)).toMatchObject({ player: 5, turn: 5 + points });
  await old.close();

  const { game } = await startApplication('current', openStore);
  expect(await game.call('add', 1)).toMatchObject(expected);
});
