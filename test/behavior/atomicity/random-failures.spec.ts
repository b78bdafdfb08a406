// Two workers get the same random edits. Only one also gets edits that fail, and only the other restarts from its saved
// state after each of those. They must always give the same answers, and save the same state.
import { MessagePattern } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { SwarmMap, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { seeds } from '../../support/seeds.js';
import { decline } from '../data/support/bank.js';

interface Item {
  id: number;
  count: number;
  tags: Set<number>;
  seenAt: Date;
  notes: Record<string, number>;
}

type Edit = readonly [kind: number, choice: number];
const KINDS = 13;
let starts = 0;

/** Has neither a hook nor an unmarked field, so nothing refers to its objects. */
@SwarmWorker()
class Shelf {
  @SwarmState() protected items: Item[] = [];
  @SwarmState() protected favorite: Item | undefined;
  @SwarmState() protected byColor = new Map<number, Item[]>();
  @SwarmState() protected nextId = 0;
  @SwarmState() protected bytes = Buffer.alloc(2);
  @SwarmState() protected readonly archive = new SwarmMap<number, { count: number }>();

  constructor() {
    starts++;
  }

  protected find(id: number): Item | undefined {
    return this.items.find((item) => item.id === id);
  }

  protected added(_item: Item): void {}

  protected removed(_item: Item): void {}

  @MessagePattern()
  edit({ edits, fails }: { edits: Edit[]; fails: boolean }): void {
    for (const edit of edits) this.apply(edit);
    if (fails) decline();
  }

  private apply([kind, choice]: Edit): void {
    const item = this.find(choice % (this.nextId + 1));
    if (kind === 0 || !item) {
      const made = { id: this.nextId++, count: 0, tags: new Set<number>(), seenAt: new Date(0), notes: {} };
      this.items.push(made);
      return this.added(made);
    }
    if (kind === 1) {
      this.items = this.items.filter((other) => other !== item);
      this.removed(item);
    } else if (kind === 2) item.count++;
    else if (kind === 3) void (item.tags.delete(choice % 3) || item.tags.add(choice % 3));
    else if (kind === 4) item.seenAt.setTime(choice);
    else if (kind === 5) item.notes[`note${choice % 4}`] = choice;
    else if (kind === 6) delete item.notes[Object.keys(item.notes)[0]!];
    else if (kind === 7) this.favorite = choice % 4 > 0 ? item : undefined;
    else if (kind === 8) this.byColor.set(choice % 3, [...(this.byColor.get(choice % 3) ?? []), item]);
    else if (kind === 9) this.byColor.delete(choice % 3);
    else if (kind === 10) this.items.reverse();
    else if (kind === 11) this.archive.set(choice % 5, { count: item.count });
    else if (choice % 4 === 0) this.bytes[0]! += 1;
    else if (this.favorite) this.favorite.count += 10;
    return undefined;
  }

  @MessagePattern()
  describe(): string {
    const { items, favorite, byColor, bytes, archive } = this;
    const found = Array.from({ length: this.nextId + 5 }, (_, id) => this.find(id));
    const shared = [favorite, ...[...byColor.values()].flat(), ...found].map((item) => items.indexOf(item!));
    return JSON.stringify([items, favorite, byColor, bytes, archive, found, shared], (_, value: unknown) =>
      value instanceof Map || value instanceof Set ? [...value] : value,
    );
  }
}

@SwarmWorker()
class IndexedShelf extends Shelf {
  private byId = new Map<number, Item>();

  onWorkerStart(): void {
    this.byId = new Map(this.items.map((item) => [item.id, item]));
  }

  protected override find(id: number): Item | undefined {
    return this.byId.get(id);
  }

  protected override added(item: Item): void {
    this.byId.set(item.id, item);
  }

  protected override removed({ id }: Item): void {
    this.byId.delete(id);
  }
}

@SwarmWorker()
class HookedShelf extends IndexedShelf {
  onWorkerUndo(): void {
    this.onWorkerStart();
  }
}

describe.each([Shelf, IndexedShelf, HookedShelf])('$name', (type) => {
  it.each(seeds(8))('behaves like a worker that has restarted, with seed %i', async (seed) => {
    const random = seededRandom(seed);
    const below = (limit: number) => Math.floor(random() * limit);
    const kit = await createTestWorker(type, { logger: false });
    onTestFinished(() => kit.close());
    const [undone, restarted] = [kit.registry.ref('undone', type), kit.registry.ref('restarted', type)];
    // A large state is undone from the images that its encoder keeps.
    const filling = Array.from({ length: seed % 2 ? 2 : 80 }, (): Edit => [0, 0]);
    for (const shelf of [undone, restarted]) await shelf.call('edit', { edits: filling, fails: false });
    let undoneInPlace = 0;
    for (let step = 0; step < 120; step++) {
      const edits = Array.from({ length: 1 + below(3) }, (): Edit => [below(KINDS), below(1_000)]);
      const fails = random() < 0.3;
      const before = starts;
      if (fails) await expect(undone.call('edit', { edits, fails })).rejects.toThrow('declined');
      else await undone.call('edit', { edits, fails });
      const answer = await undone.call('describe');
      if (fails && starts === before) undoneInPlace++;
      if (fails) await kit.registry.restart('restarted');
      else await restarted.call('edit', { edits, fails });
      expect(answer, `step ${step}: ${JSON.stringify(edits)}`).toBe(await restarted.call('describe'));
    }
    await kit.registry.restart('undone');
    expect(await undone.call('describe')).toBe(await restarted.call('describe'));
    expect(undoneInPlace).toBeGreaterThan(5);
  });
});
