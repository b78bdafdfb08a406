// Workers whose state is one collection, with entries of 500 bytes.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { SwarmMap, SwarmState, SwarmWorker } from 'nestjs-swarm';

const TEXT = 'x'.repeat(460);

abstract class CollectionWorker {
  @SwarmState() protected readonly entries = new SwarmMap<number, { count: number; text: string }>();
  private next = 0;

  @MessagePattern('fill')
  fill(@Payload() count: number): void {
    for (let added = 0; added < count; added++) this.entries.set(this.entries.size, { count: 0, text: TEXT });
  }

  /** Changes one entry, a different one each time. */
  @MessagePattern('add')
  add(@Payload() { add }: { add: number }): void {
    this.next = (this.next + 7_919) % this.entries.size;
    this.entries.update(this.next, (entry) => {
      entry.count += add;
    });
  }

  /** Returns the shortest of several times to iterate over all values, in milliseconds. */
  @MessagePattern('iterate')
  iterate(): number {
    const times = Array.from({ length: 50 }, () => {
      const began = performance.now();
      let length = 0;
      for (const { text } of this.entries.values()) length += text.length;
      if (length !== this.entries.size * TEXT.length) throw new Error('entries are missing');
      return performance.now() - began;
    });
    return Math.min(...times);
  }
}

@SwarmWorker({ type: 'replicated collection', durability: 'backup' })
export class ReplicatedCollectionWorker extends CollectionWorker {}

/** Requires a store. */
@SwarmWorker({ type: 'stored collection', durability: 'store' })
export class StoredCollectionWorker extends CollectionWorker {}
