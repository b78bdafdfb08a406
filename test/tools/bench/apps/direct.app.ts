import { rateOf } from './load.js';
import { serve } from './serve.js';

/** The baseline for local calls: a plain method call. */
class Counter {
  private total = 0;

  async add({ add }: { add: number }): Promise<number> {
    return (this.total += add);
  }
}

const counter = new Counter();

serve('', {
  callRate: (width: number, forMs: number) => rateOf(width, forMs, () => counter.add({ add: 1 })),
});
