import { setTimeout as pause } from 'node:timers/promises';
import { types } from 'node:util';

import { backoffMs } from '../common/runtime/backoff.js';
import type { Address } from '../protocol/node-info.js';
import type { DiscoveryContext, DiscoveryProvider } from './discovery-provider.interface.js';
import { EndpointSlices } from './endpoint-slices.js';
import { GoneError, KubernetesApi, RefusedError, type WatchEvent } from './kubernetes-api.js';
import { resolveKubernetesOptions, type KubernetesOptions } from './kubernetes-options.js';
import { ErrorThrottle } from './error-throttle.js';

/**
 * The initial backoff after an API server failure. It doubles with each consecutive failure, up to
 * `MAX_BACKOFF_MS`.
 */
const INITIAL_BACKOFF_MS = 250;
const MAX_BACKOFF_MS = 10_000;

/** The subset of `KubernetesApi` that discovery uses. */
export type EndpointSlicesApi = Pick<KubernetesApi, 'list' | 'watch'>;

/**
 * Discovers the pods behind a Kubernetes service by watching its EndpointSlices (`discovery.k8s.io/v1`,
 * Kubernetes 1.21 or later). A new pod is found as soon as it has an address, without DNS delays or caching.
 * Pods that aren't ready are included, because readiness may depend on joining the cluster. The provider
 * returns at most 1,024 candidates, and in a dual-stack cluster, only those in the same IP family as
 * `node.host`.
 *
 * The pod authenticates with its service account, which needs a Role that allows `list` and `watch` on
 * `endpointslices` (API group `discovery.k8s.io`) in the namespace. While the API server is unreachable, the
 * provider keeps using the last known addresses.
 *
 * If you can't grant API access, use `dns` with a headless service instead.
 *
 * @throws SwarmConfigurationError listing every invalid option
 */
export function kubernetes(options: KubernetesOptions): DiscoveryProvider {
  const resolved = resolveKubernetesOptions(options);
  return new KubernetesDiscovery(
    `kubernetes(${resolved.title})`,
    new EndpointSlices(resolved.port),
    new KubernetesApi(resolved, process.env),
    resolved.warning,
  );
}

/** The provider that `kubernetes()` returns. */
export class KubernetesDiscovery implements DiscoveryProvider {
  private context: DiscoveryContext | undefined;
  private abortController = new AbortController();
  private firstResponse: Promise<void> | undefined;
  private failure: Error | undefined;
  private readonly errors = new ErrorThrottle();
  private reportedCandidates = '';
  private selfHost = '';

  constructor(
    readonly name: string,
    private readonly slices: EndpointSlices,
    private readonly api: EndpointSlicesApi,
    /** A warning about the options, logged by `start`. */
    private readonly warning?: string,
    private readonly random: () => number = Math.random,
  ) {}

  async start(context: DiscoveryContext): Promise<void> {
    this.context = context;
    this.selfHost = context.self.host;
    if (this.warning !== undefined) context.warn?.(this.warning);
    this.abortController = new AbortController();
    this.firstResponse = new Promise(
      (resolve) => void this.listAndWatch(this.abortController.signal, resolve),
    );
  }

  /**
   * Returns the cached addresses without sending a request. The first call waits for the initial request to
   * succeed or fail.
   */
  async candidates(): Promise<readonly Address[]> {
    await this.firstResponse;
    return this.errors.candidatesOrThrow(this.failure ?? this.slices.fault, this.candidatesNow);
  }

  async stop(): Promise<void> {
    this.context = undefined;
    this.abortController.abort();
  }

  /** Lists and watches until the provider is stopped, starting over after each failure. */
  private async listAndWatch(signal: AbortSignal, onResponse: () => void): Promise<void> {
    let failures = 0;
    while (!signal.aborted) {
      try {
        const { items, resourceVersion } = await this.api.list(signal);
        this.slices.replace(items);
        this.reportIfChanged();
        for (let version = resourceVersion; !signal.aborted;) {
          const events = await this.api.watch(version, signal);
          // Clear the failure only once a watch is accepted. If the Role allows `list` but not `watch`,
          // clearing it earlier would report the same error after every list.
          this.failure = undefined;
          onResponse();
          version = await this.processEvents(events, version);
          failures = 0;
          // Avoid a busy loop if the server ends each watch immediately. Resuming from `version` loses no
          // events.
          await this.backOff(1, signal);
        }
      } catch (error) {
        if (signal.aborted) break;
        failures += 1;
        // One expired version isn't worth reporting, because API servers routinely compact old versions.
        if (!(error instanceof GoneError) || failures > 1) this.recordFailure(error);
        onResponse();
        await this.backOff(failures, signal, error instanceof RefusedError ? error.retryAfterMs : 0);
      }
    }
    onResponse();
  }

  /** Applies events until the watch ends, and returns the resource version to resume from. */
  private async processEvents(events: AsyncIterable<WatchEvent>, from: string): Promise<string> {
    let version = from;
    for await (const { type, object } of events) {
      if (type === 'ADDED' || type === 'MODIFIED') this.slices.put(object);
      else if (type === 'DELETED') this.slices.delete(object);
      version = versionOf(object) ?? version;
      this.reportIfChanged();
    }
    return version;
  }

  private get candidatesNow(): readonly Address[] {
    return this.slices.candidatesFor(this.selfHost);
  }

  private reportIfChanged(): void {
    const known = JSON.stringify(this.candidatesNow);
    if (known === this.reportedCandidates) return;
    this.reportedCandidates = known;
    this.context?.changed();
  }

  private recordFailure(error: unknown): void {
    const isFirst = this.failure === undefined;
    this.failure = types.isNativeError(error) ? error : new Error(String(error));
    // The next discovery round reports the failure.
    if (isFirst) this.context?.changed();
  }

  /**
   * Waits for the server's `Retry-After` delay (`leastMs`) plus an exponential backoff with jitter. The
   * jitter spreads out retries, because `Retry-After` is the same for every node.
   */
  private async backOff(failures: number, signal: AbortSignal, leastMs = 0): Promise<void> {
    const longest = backoffMs(INITIAL_BACKOFF_MS, failures - 1, MAX_BACKOFF_MS);
    const pauseMs = leastMs + longest * (0.5 + this.random() / 2);
    await pause(pauseMs, undefined, { signal, ref: false }).catch(() => undefined);
  }
}

function versionOf(object: WatchEvent['object']): string | undefined {
  const { resourceVersion } = (object['metadata'] ?? {}) as { resourceVersion?: unknown };
  return typeof resourceVersion === 'string' ? resourceVersion : undefined;
}
