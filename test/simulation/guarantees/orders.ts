// The oracle of the default sleep. An order's class has no option and no hook, so it sleeps through deploys and crashes.
// During the faults, each order gets one more call, which usually wakes it, and every other one is then deleted.
import type { Type } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import type { SwarmRegistry } from '../../../lib/index.js';
import type { Node } from './world.js';

const NAMES = Array.from({ length: 60 }, (_, index) => `order-${index}`);
/** A little more than the default of `idleMs`. */
const IDLE_MS = 15 * 60_000 + 10_000;
const PATIENT = { timeoutMs: 60_000 };

export class Orders {
  private readonly unused = [...NAMES];
  /** The last reply of each order that nobody has tried to delete. */
  private readonly totals = new Map<string, number>();
  private readonly deleted = new Set<string>();

  classOf({ library }: Node): Type {
    @library.SwarmWorker({ type: 'Order' })
    class Order {
      @library.SwarmState() total = 0;

      @MessagePattern('add')
      add(): number {
        return ++this.total;
      }
    }
    return Order;
  }

  async create(node: Node): Promise<void> {
    await Promise.all(NAMES.map((name) => this.add(node, name)));
  }

  /** Uses the next order, if any is left. Rejects if a request fails, which leaves its outcome open. */
  async useNext(node: Node): Promise<void> {
    const name = this.unused.pop();
    if (name === undefined) return;
    const deletes = this.unused.length % 2 === 0;
    await this.add(node, name);
    if (!deletes) return;
    this.totals.delete(name);
    if (await registryOf(node).unregister(name)) this.deleted.add(name);
  }

  /** Call it once the faults have ended. */
  async violations(node: Node): Promise<string[]> {
    const registry = registryOf(node);
    const violations: string[] = [];
    await node.sleep(IDLE_MS);
    for (const name of NAMES) if (registry.whereis(name)) violations.push(`awake: "${name}"`);
    for (const name of this.deleted) if (await registry.locate(name)) violations.push(`undeleted: "${name}"`);
    for (const [name, total] of this.totals)
      if ((await this.add(node, name)) <= total) violations.push(`lost: "${name}" had ${total}`);
    return violations;
  }

  private async add(node: Node, name: string): Promise<number> {
    const total = (await registryOf(node).ref(name, 'Order').call('add', undefined, PATIENT)) as number;
    this.totals.set(name, total);
    return total;
  }
}

function registryOf({ app, library }: Node): SwarmRegistry {
  return app!.get(library.SwarmRegistry);
}
