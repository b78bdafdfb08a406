import type { Summary } from './stats.js';

export type Unit = '/s' | 'ms' | 'µs' | 'B' | 'calls' | 'names';

/** Describes one benchmark result. Its title is also its key in `results.json`. */
export interface RowHead {
  readonly title: string;
  readonly unit: Unit;
  readonly note?: string;
  /**
   * The title of the baseline row for this row's ratio. Both rows must come from the same `measure()` call.
   */
  readonly beside?: string;
}

/** A measurement that produces one or more rows. */
export interface Plan {
  readonly rows: readonly RowHead[];
  /** Runs the measurement once, and returns a value for each row. */
  sample(): Promise<readonly number[]>;
}

/** A row with its results. */
export interface Row extends RowHead {
  readonly case: string;
  readonly samples: readonly number[];
  readonly summary?: Summary;
  /**
   * The ratio to the `beside` row. It's computed per sample, because paired samples are taken within seconds
   * of each other.
   */
  readonly ratio?: Summary;
  readonly notMeasured?: string;
}

/** The part of the harness that a case uses. */
export interface CaseBench {
  /** The `node` arguments for every measured process. */
  readonly execArgv: readonly string[];
  /**
   * Samples the plans round-robin, so that background load affects them all equally. The first `warmUp`
   * rounds warm up the JIT compiler and are discarded.
   */
  measure(plans: readonly Plan[], warmUp: number): Promise<void>;
}

export interface BenchCase {
  readonly id: string;
  readonly title: string;
  /** True if the case takes so long that it runs only when `--only` names it. */
  readonly isLong?: boolean;
  run(bench: CaseBench): Promise<void>;
}
