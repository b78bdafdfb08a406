import type { RegistryEvent, SwarmEvent, SwarmEventContent } from '../../common/events/index.js';
import type { RestartOptions } from '../registration/manual-restarts.js';
import type { OutgoingCall, OutgoingCast } from '../messaging/outgoing-call.js';
import type { WorkerDefinition } from '../workers/api/worker-definition.interface.js';
import type { ListQuery, WorkerPage } from './worker-list.js';
import type { DrainReport } from '../handoff/drain-report.js';
import type { PlacementExplanation } from '../monitoring/placement-explanation.interface.js';
import type { SwarmNode, SwarmSnapshot } from '../monitoring/swarm-snapshot.interface.js';
import type { Envelope } from '../../protocol/envelope.js';
import type { ProtocolFeature } from '../../protocol/versions.js';
import type { StreamHandle, StreamObserver, SubscribeRequest } from '../streams/stream-observer.interface.js';
import type { KernelMonitor } from '../monitoring/kernel-monitor.js';

/** A registry row, as exposed to the services. */
export interface RegistryRow {
  readonly name: string;
  readonly type: string;
  readonly node: string;
  readonly fence: number;
  /** The registration ID, which stays the same when the worker moves or restarts. */
  readonly registration: string;
  readonly groups: readonly string[];
}

/** Selects the rows that match every given field. */
export interface RowFilter {
  readonly prefix?: string;
  readonly type?: string;
  readonly node?: string;
  readonly group?: string;
}

/**
 * A single node, independent of Nest. The injectable services delegate to this interface.
 *
 * Every promise resolves or rejects with a `SwarmError` by its deadline. Operations throw `NotStartedError`
 * before `start()` and `ShuttingDownError` after `stop()`.
 */
export interface Kernel {
  /**
   * Starts listening and joins the cluster. Resolves when the node is up. If it isn't up within
   * `joinTimeoutMs`, resolves anyway and keeps trying in the background. If `isApplicationStarting` is set,
   * peers don't move running workers here until `applicationStarted()` is called.
   */
  start(options?: { readonly isApplicationStarting?: boolean }): Promise<void>;
  applicationStarted(): void;
  /**
   * Tells a leaving node that its application will keep receiving requests for `ms` milliseconds. The node
   * serves those requests while its workers move away, but not past the drain timeout.
   */
  serveRequestsFor(ms: number): void;
  /**
   * Hands off all workers. Resolves when none are left and no new requests are expected. The node stays in
   * the cluster until `stop()` is called or the drain times out, so in-flight requests can still call workers
   * on other nodes.
   */
  handOff(): Promise<void>;
  /**
   * Drains the node, leaves the cluster, and releases all resources. No kernel code runs after the promise
   * resolves. Idempotent.
   */
  stop(): Promise<void>;

  register(name: string, type: string, args: unknown, options: { timeoutMs?: number }): Promise<RegistryRow>;
  /**
   * Registers a local object as a worker. If `replace` is true, ends any existing registration of the name.
   */
  registerLocal(
    name: string,
    definition: WorkerDefinition,
    instance: object,
    replace?: boolean,
  ): Promise<RegistryRow>;
  /**
   * Unregisters a name. If `registration` is given, any other registration of the name is left alone.
   *
   * @throws WorkerTypeMismatchError if `type` is given, and the worker has another
   */
  unregister(
    name: string,
    registration?: string,
    type?: string,
    options?: { readonly isForced?: boolean },
  ): Promise<boolean>;
  /** See `SwarmRegistry.restart`. */
  restart(name: string, options?: RestartOptions): Promise<boolean>;
  /**
   * Resolves to true if the registration ended because its worker stopped itself. Resolves to false if the
   * worker is still running, or if only a 0.1.0 node knows why it ended.
   */
  hasStopped(name: string, registration: string): Promise<boolean>;
  locate(name: string, options: { timeoutMs?: number }): Promise<RegistryRow | undefined>;
  /**
   * Returns the name's row from the local copy of the registry, or `undefined` if its worker isn't running.
   */
  lookup(name: string): RegistryRow | undefined;
  /** True if a message to the name would wait for a store lookup, although workers of this type aren't stored. */
  isMissingUnstored(name: string, type: string): boolean;
  rows(filter: RowFilter): IterableIterator<RegistryRow>;
  count(): number;
  /** Returns a page of a type's running and sleeping workers. */
  list(type: string, query: ListQuery): Promise<WorkerPage>;

  call(name: string, call: OutgoingCall): Promise<unknown>;
  /** Calls a handler, and passes its items to the observer. `call.timeoutMs` limits the wait for each item. */
  stream(name: string, call: OutgoingCall, observer: StreamObserver): StreamHandle;
  /** Subscribes to a live query or a feed. */
  subscribe(name: string, request: SubscribeRequest, observer: StreamObserver): StreamHandle;
  /** Fails this node's subscribers with `ShuttingDownError`, and rejects new ones. Works at any time. */
  endSubscriptions(): void;
  /**
   * Sends a one-way message. Throws only if `data` is invalid or the node hasn't started (`NotStartedError`).
   * All other failures are reported as `message-dropped` events.
   */
  cast(name: string, cast: OutgoingCast): void;

  joinGroup(group: string, name: string): Promise<void>;
  leaveGroup(group: string, name: string): Promise<void>;
  members(group: string): RegistryRow[];
  groups(): string[];
  /** Casts a message to each member of a group. Returns the number of members that it was sent to. */
  publish(group: string, pattern: string, data: unknown, refusal?: string, envelope?: Envelope): number;
  multiCall(
    group: string,
    call: OutgoingCall,
  ): Promise<Array<{ row: RegistryRow; value: unknown } | { row: RegistryRow; error: Error }>>;

  /**
   * Reports a worker's uncaught error to the other nodes. The report is sent synchronously, because the
   * process may exit as soon as this method returns.
   */
  reportUncaughtError(worker: string, error: unknown): void;

  readonly self: SwarmNode;
  nodes(): SwarmNode[];
  /** Explains why this node has no peers. Returns one line per discovered address. */
  whyAlone(): string[];
  /** Returns true if a job is left to an unlinked cluster on the same store, or if that isn't known yet. */
  yieldsJob(type: string): boolean;
  /** Calls `listener` after each look for unlinked nodes on the same store, which may change `yieldsJob`. */
  watchStrangers(listener: (isAnyListed: boolean) => void): void;
  /** Returns a peer that may host workers of this type and lacks a protocol feature, if there is one. */
  hostWithout(feature: ProtocolFeature, type: string): string | undefined;
  /**
   * Returns the node that the strategy assigns the name to, or `undefined` if no node is eligible. `type`
   * defaults to the registered worker's type. If no type is known, all hosting nodes are considered.
   */
  ownerOf(name: string, type?: string): string | undefined;
  ready(options: { nodes?: number; timeoutMs?: number }): Promise<void>;
  /** Resolves when no start, restart, move, conflict, or synchronization is in progress on this node. */
  settled(options: { timeoutMs?: number }): Promise<void>;
  /**
   * Hands off all workers and leaves the cluster, as `stop()` does. Idempotent: every caller gets the same
   * report.
   */
  drain(options: { timeoutMs?: number }): Promise<DrainReport>;
  inspect(): SwarmSnapshot;
  explain(name: string): PlacementExplanation;

  /** Aborted as soon as the node starts to leave, before its workers move. */
  readonly leaving: AbortSignal;
  /** Emits an event on behalf of a layer above the kernel. */
  emit(event: SwarmEventContent): void;
  readonly monitor: KernelMonitor;

  /** Subscribes to events. Returns a function that unsubscribes. */
  onEvent(listener: (event: SwarmEvent) => void): () => void;
  onRegistryChange(listener: (event: RegistryEvent) => void): () => void;
}
