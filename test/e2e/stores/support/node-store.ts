// A store as a node uses it, and the requests that most store tests need.
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import {
  type ClaimRequest,
  remindersOfColumn,
  type StateStore,
  type StoredRegistration,
  type StoreError,
  WorkerStore,
} from '../../../../lib/stores/index.js';

/** A generous timeout that only exists to catch hangs. */
export const TIMEOUT_MS = 30_000;

/** A database under test. Each `open` call returns the store for another node. */
export interface Database {
  open(): StateStore;
  /**
   * Direct column access, to simulate a newer release or an operator. Tests that need it are skipped if it's
   * absent.
   */
  readonly columns?: {
    write(name: string, column: string, value: string | number): Promise<void>;
    read(name: string, column: string): Promise<unknown>;
  };
  end(): Promise<void>;
}

const runtime = new NodeRuntime();
const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });

export function encoded(value: unknown): Uint8Array {
  return codec.encode(value, { root: 'value', instances: 'refuse', maxBytes: Infinity });
}

export function decoded(bytes: Uint8Array | null): unknown {
  return bytes && codec.decode(bytes);
}

/** `WorkerStore` without `StoreError` among its outcomes, so that assertions can read their fields. */
export type NodeStore = {
  [K in keyof WorkerStore]: WorkerStore[K] extends (...args: infer A) => Promise<Array<infer R>>
    ? (...args: A) => Promise<Array<Exclude<R, StoreError>>>
    : WorkerStore[K];
} & WorkerStore;

/** Wraps a store the way a node does. */
export function nodeStore(store: StateStore, cluster = 'shop'): NodeStore {
  return new WorkerStore(store, cluster, runtime) as NodeStore;
}

export function registrationOf(name: string): StoredRegistration {
  return { registration: `r-${name}`, type: 'Cart', args: encoded({ of: name }), groups: [] };
}

/** Returns the names on the first page of the workers that are due by `at`. */
export async function dueNames(store: NodeStore, at: number): Promise<string[]> {
  return (await store.due(at, undefined, TIMEOUT_MS)).map(({ name }) => name);
}

/** Reads the stored reminders of each name. */
export async function remindersOf(
  store: NodeStore,
  names: readonly string[],
): Promise<Array<readonly unknown[]>> {
  const records = await store.read(names, { withState: false }, TIMEOUT_MS);
  return records.map((record) => remindersOfColumn(record?.reminders));
}

/** Returns a claim that inserts a new name. */
export function firstClaim(name: string, fence = 1, node = 'a'): ClaimRequest {
  return { name, fence, node, registration: `r-${name}`, insert: registrationOf(name) };
}
