import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { runSliced } from '../../common/runtime/slices.js';

/** The number of names that can be sorted without yielding to the event loop. */
const NAMES_PER_BATCH = 512;
/** A pivot is the median of this many names. */
const PIVOT_SAMPLES = 15;

interface Halves {
  readonly low: SortedNames;
  readonly pivot: string;
  readonly high: SortedNames;
}

/**
 * Sorts names lazily and in time slices. It's a quicksort that partitions a range only when that range is read, so the
 * first page takes linear time, and all pages together take as long as one sort.
 */
export class SortedNames {
  private isSorted = false;
  private halves: Promise<Halves> | undefined;

  /** @param names in any order, and possibly with duplicates */
  constructor(
    private readonly runtime: Runtime,
    private names: readonly string[],
  ) {}

  /** Visits the names from `first` on in code unit order, until `visit` returns false. Resolves to false if it did. */
  async visit(first: string, visit: (name: string) => boolean): Promise<boolean> {
    if (!this.halves && this.names.length <= NAMES_PER_BATCH)
      return this.sorted().every((name) => name < first || visit(name));
    const { low, pivot, high } = await (this.halves ??= this.partition());
    if (first <= pivot && !((await low.visit(first, visit)) && visit(pivot))) return false;
    return high.visit(first, visit);
  }

  private sorted(): readonly string[] {
    if (!this.isSorted) this.names = this.names.toSorted().filter((name, at, all) => name !== all[at + 1]);
    this.isSorted = true;
    return this.names;
  }

  private async partition(): Promise<Halves> {
    const { runtime, names } = this;
    this.names = [];
    const samples = Array.from(
      { length: PIVOT_SAMPLES },
      (_, at) => names[Math.floor(((at + 0.5) * names.length) / PIVOT_SAMPLES)]!,
    );
    const pivot = samples.sort()[PIVOT_SAMPLES >> 1]!;
    const [low, high]: [string[], string[]] = [[], []];
    const assign = (name: string): void => {
      if (name !== pivot) (name < pivot ? low : high).push(name);
    };
    await new Promise<void>((done) => runSliced(runtime, names, assign, done));
    return { low: new SortedNames(runtime, low), pivot, high: new SortedNames(runtime, high) };
  }
}
