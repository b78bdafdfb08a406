// The worker in the format 2 dumps of this directory. They were written by the first release with collections, and must never change,
// because every later release has to be able to read them.
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { expect, onTestFinished } from 'vitest';
import {
  type StateStore,
  SwarmContext,
  SwarmList,
  SwarmMap,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../../lib/index.js';
import { SwarmTestCluster } from '../../../../lib/testing/index.js';
import { PATIENT } from '../../support/patience.js';

const YEAR_MS = 365 * 24 * 3_600_000;
const LINES = [
  { text: 'Zoë "Z" O\'Neil\n😀', at: new Date(7) },
  undefined,
  null,
  '\0',
  Buffer.from('bytes'),
  new Set([2n ** 80n]),
];
const MEMBERS = [
  ['zoë', { posts: 2 }],
  [7, { posts: 0 }],
  ['7', { posts: 1 }],
  [NaN, { posts: 3 }],
];

@SwarmWorker({ type: 'Room', idempotency: { ttlMs: 100 * YEAR_MS } })
class Room {
  @SwarmState() private topic = '';
  @SwarmState() private readonly lines = new SwarmList<unknown>();
  @SwarmState() private readonly members = new SwarmMap<string | number, { posts: number }>();
  @SwarmState() private readonly empty = new SwarmList<never>();

  @MessagePattern('post')
  post(@Payload() line: unknown): number {
    this.lines.push(line);
    return this.lines.length;
  }

  @MessagePattern('show')
  show(@Ctx() { worker }: SwarmContext): unknown {
    const { topic, lines, members, empty } = this;
    return {
      topic,
      lines: [...lines],
      members: [...members],
      empty: [...empty],
      reminders: worker.reminders().map(({ at }) => at),
    };
  }
}

async function boot(store: StateStore) {
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, ...PATIENT, cluster: 'written-2', store })],
      providers: [Room],
    }),
  });
  onTestFinished(() => cluster.close());
  return { cluster, registry: cluster.app(0).get(SwarmRegistry) };
}

/** Checks that the worker of a dump wakes with its fields, entries, reminder, and idempotency key, and that it can add to them. */
export async function expectWrittenEntries(store: StateStore): Promise<void> {
  const state = {
    topic: 'tea',
    lines: LINES,
    members: MEMBERS,
    empty: [],
    reminders: [new Date(Date.UTC(2200, 0))],
  };
  const { cluster, registry } = await boot(store);
  expect(await registry.call('room', 'post', LINES.at(-1), { idempotencyKey: 'last' })).toBe(LINES.length);
  expect(await registry.call('room', 'show')).toEqual(state);
  await registry.call('room', 'post', 'new');
  await cluster.close();

  const restarted = await boot(store);
  expect(await restarted.registry.call('room', 'show')).toEqual({ ...state, lines: [...LINES, 'new'] });
  await restarted.cluster.close();
}
