/** How much of its tightest memory limit a process uses. Shares are fractions of that limit. */
export interface MemoryReading {
  /** The share that survived the last full garbage collection, or an upper bound if there has been none. */
  readonly live: number;
  /** Like `live`, but the limit includes the room that the garbage collector needs to stay fast. */
  readonly liveOfAll: number;
  /** The share in use now, including garbage. */
  readonly used: number;
  /** Names the limit in a log line, as in "the usable heap of 128 MiB". */
  readonly limit: string;
  /** True if garbage may exceed a limit that the garbage collector doesn't know. */
  readonly needsCollection: boolean;
}

/** The kernel's only source of memory readings. The simulation substitutes its own. */
export interface MemoryGauge {
  /** Returns the current reading. It's cheap enough to call for every start. */
  read(): MemoryReading;
  /** Runs a full garbage collection, which blocks the process. */
  collect(): void;
  /** Stops measuring. */
  close(): void;
}
