import type { Version } from '../../../e2e/apps/history/version.js';

export type Pattern = 'append' | 'slowAppend' | 'read' | 'peek';

export interface Request {
  /** The worker's name. */
  readonly name: string;
  readonly pattern: Pattern;
  /** The item to append, if this is a write. Only the repeats of a key share an item. */
  readonly item?: number;
  readonly key?: string;
}

/** A call as its client saw it. Times are milliseconds on the machine's monotonic clock. */
export interface Call extends Request {
  /** The node that the client sent the call to. */
  readonly node: string;
  readonly start: number;
  readonly end: number;
  readonly reply?: Version;
  /** The error's code, or `exited` if the node's process exited first. */
  readonly error?: string;
}

/** A `state-lost` event. */
export interface Loss {
  readonly name: string;
  readonly at: number;
}

/** Everything that was observed from outside the cluster. */
export interface History {
  readonly calls: readonly Call[];
  /** Each worker's items, read after the last call. */
  readonly finals: Readonly<Record<string, readonly number[]>>;
  readonly losses: readonly Loss[];
}
