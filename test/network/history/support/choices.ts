import { seededRandom } from '../../../../lib/common/runtime/virtual-runtime.js';

/** Random choices that a seed reproduces. */
export class Choices {
  private readonly random: () => number;

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  between(from: number, to: number): number {
    return from + this.random() * (to - from);
  }

  anyOf<T>(items: readonly T[]): T {
    return items[Math.floor(this.random() * items.length)]!;
  }

  shuffled<T>(items: readonly T[]): T[] {
    const ranked = items.map((item) => ({ item, rank: this.random() }));
    return ranked.sort((one, other) => one.rank - other.rank).map(({ item }) => item);
  }
}
