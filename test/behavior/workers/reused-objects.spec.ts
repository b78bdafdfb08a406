// A program may change an object after it has passed it to the swarm.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import {
  DurableTask,
  PayloadTooLargeError,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  UnserializableError,
} from '../../../lib/index.js';
import { startCluster } from '../support/readers.js';

@SwarmWorker()
class Game {
  private args: unknown;
  private visits = 0;

  onWorkerStart(_: unknown, args: unknown) {
    this.args = args;
  }

  @MessagePattern('visit')
  visit() {
    this.visits++;
  }

  @MessagePattern('visits')
  countVisits() {
    return this.visits;
  }

  @MessagePattern('read')
  read() {
    return this.args;
  }
}

@SwarmWorker()
class Lobby {
  @SwarmState() private waiting: string[] = [];

  @SwarmTask() readonly billing = new DurableTask(async (task) => {
    const options = { attempts: 0, retry: () => 0 };
    const steps = [1, 3].map((attempts) =>
      task
        .step(
          `charge ${attempts}`,
          ({ attempt }) => Promise.reject(new Error(`attempt ${attempt}`)),
          Object.assign(options, { attempts }),
        )
        .catch(({ message }) => message),
    );
    return Promise.all(steps);
  });

  constructor(private readonly swarm: SwarmRegistry) {}

  @MessagePattern('enter')
  enter(players: string[]) {
    for (const player of players) {
      if (this.waiting.push(player) < 2) continue;
      this.swarm.ref(`game:${player}`, Game, this.waiting).cast('read');
      this.waiting.length = 0;
    }
  }

  @MessagePattern('open')
  async open() {
    for (const args of [[() => 1], ['x'.repeat(70_000)]]) this.swarm.ref('game', Game, args).cast('visit');
    await this.swarm.register('game', Game, 'valid');
  }

  @MessagePattern('burst')
  burst() {
    let reads = 0;
    const args = {
      get reads() {
        return ++reads;
      },
    };
    for (let count = 0; count < 100; count++) this.swarm.ref('game', Game, args).cast('visit');
    return reads;
  }

  @MessagePattern('bill')
  bill() {
    this.billing.start(undefined, { key: 'bill', keepMs: 60_000 });
  }
}

const start = async () => (await startCluster(2, [Game, Lobby])).registry(0);

it('starts a worker with the arguments that its buffered cast was sent with', async () => {
  const swarm = await start();
  await swarm.ref('lobby', Lobby).call('enter', ['a', 'b', 'c', 'd']);
  await expect.poll(() => swarm.count(), { timeout: 20_000 }).toBe(3);
  expect(await swarm.call('game:b', 'read')).toEqual(['a', 'b']);
  expect(await swarm.call('game:d', 'read')).toEqual(['c', 'd']);
});

it.each([
  ['unserializable', [() => 1], UnserializableError],
  ['oversized', ['x'.repeat(70_000)], PayloadTooLargeError],
])('rejects %s arguments only if they would start the worker', async (_, args, error) => {
  const swarm = await start();
  await expect(swarm.ref('game', Game, args).call('read')).rejects.toThrow(error);
  await swarm.register('game', Game, 'valid');
  expect(await swarm.ref('game', Game, args).call('read')).toBe('valid');
});

it("doesn't start a worker with what its oversized arguments contain later", async () => {
  const { cluster, registry } = await startCluster(2, [Game, Lobby]);
  await registry(0)
    .ref('lobby', Lobby)
    .call('enter', ['x'.repeat(70_000), 'b', 'c', 'd']);
  await cluster.settled({ timeoutMs: 20_000 });
  expect(['b', 'd'].filter((player) => registry(0).whereis(`game:${player}`))).toEqual(['d']);
});

it('delivers a buffered cast with invalid arguments to a worker that has started since', async () => {
  const swarm = await start();
  await swarm.ref('lobby', Lobby).call('open');
  await expect.poll(() => swarm.call('game', 'visits'), { timeout: 20_000 }).toBe(2);
});

it('gives each step the options that it was started with', async () => {
  const lobby = (await start()).ref('lobby', Lobby);
  await lobby.call('bill');
  expect(await lobby.result('billing', 'bill')).toEqual([
    'the step "charge 1" failed: attempt 1',
    'the step "charge 3" failed: attempt 3',
  ]);
});

it("encodes the arguments of a service's burst of calls once", async () => {
  const swarm = await start();
  let reads = 0;
  const args = {
    get reads() {
      return ++reads;
    },
  };
  const calls = Array.from({ length: 100 }, () => swarm.ref('game', Game, args).call('read'));
  await Promise.all(calls);
  expect(reads).toBe(1);
});

it("encodes the arguments of a handler's burst of casts once", async () => {
  const swarm = await start();
  expect(await swarm.ref('lobby', Lobby).call('burst')).toBe(1);
});
