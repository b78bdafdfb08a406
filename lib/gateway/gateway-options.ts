import { SwarmConfigurationError } from '../common/errors/index.js';
import { MAX_TIMER_MS } from '../common/runtime/runtime.interface.js';
import { suggestionFor } from '../nest/options/option-suggestions.js';

/** Limits on what one client can use. */
export interface SwarmGatewayLimits {
  /**
   * The maximum size of a request or a ticket, at least 2,048. A larger request fails with status 413.
   *
   * @default 65536
   */
  readonly frameBytes?: number | undefined;
  /**
   * The rate at which a connection's frames are read, after a burst of twice as many. A faster client waits. Small casts
   * can be four times as frequent, and further ones are refused.
   *
   * @default 100
   */
  readonly framesPerSecond?: number | undefined;
  /**
   * The maximum number of unfinished requests per connection, and also of workers. Further calls wait for earlier
   * ones, and other requests fail with status 429. An eighth of it, and at least 32, is the number of different payloads
   * that a caller can have for one live query of a worker.
   *
   * @default 256
   */
  readonly requests?: number | undefined;
  /**
   * The maximum number of connections per `caller.id` on one node. Further ones fail with status 429.
   *
   * @default 20
   */
  readonly connectionsPerCaller?: number | undefined;
}

/** Options for `SwarmGatewayModule.forRoot()`. */
export interface SwarmGatewayOptions {
  /**
   * Encrypts the tickets. Use at least 32 random characters, and the same value on every node. With an array, the
   * first secret encrypts, and all of them are accepted.
   */
  readonly secret: string | readonly string[];
  /**
   * The WebSocket's path. The application's global prefix doesn't apply.
   *
   * @default '/swarm'
   */
  readonly path?: string | undefined;
  /** The origins of pages on other hosts that may connect, such as `https://app.example.com`. */
  readonly origins?: readonly string[] | undefined;
  /**
   * How long a ticket is valid, unless you call `SwarmGateway.refresh()`. At least 1,000.
   *
   * @default 300000, or 60000 on a node without a store, where only expiry revokes a ticket during a partition
   */
  readonly ticketTtlMs?: number | undefined;
  readonly limits?: SwarmGatewayLimits | undefined;
}

export type Limits = { readonly [K in keyof SwarmGatewayLimits]-?: number };

export interface ResolvedGatewayOptions {
  readonly secrets: readonly string[];
  readonly path: string;
  readonly origins: readonly string[];
  /** The default depends on the node's store. */
  readonly ticketTtlMs: number | undefined;
  readonly limits: Limits;
}

/** The injection token of the `ResolvedGatewayOptions`. */
export const GATEWAY_OPTIONS = Symbol('SwarmGatewayOptions');

const MIN_SECRET_LENGTH = 32;
const OPTIONS = ['secret', 'path', 'origins', 'ticketTtlMs', 'limits'];
const LIMITS = ['frameBytes', 'framesPerSecond', 'requests', 'connectionsPerCaller'];

/** @throws SwarmConfigurationError listing every invalid option */
export function resolveGatewayOptions(options: SwarmGatewayOptions | undefined): ResolvedGatewayOptions {
  const { secret = [], path = '/swarm', origins = [], ticketTtlMs, limits } = options ?? {};
  const {
    frameBytes = 65_536,
    framesPerSecond = 100,
    requests = 256,
    connectionsPerCaller = 20,
  } = limits ?? {};
  const resolved = {
    secrets: [secret].flat(),
    path,
    origins,
    ticketTtlMs,
    limits: { frameBytes, framesPerSecond, requests, connectionsPerCaller },
  };
  const faults = [
    ...problemsOf(resolved),
    ...unknownOptions('', options, OPTIONS),
    ...unknownOptions('limits.', limits, LIMITS),
  ];
  if (faults.length > 0) throw new SwarmConfigurationError(faults, 'the gateway cannot start');
  return resolved;
}

function* problemsOf({
  secrets,
  path,
  origins,
  ticketTtlMs,
  limits,
}: ResolvedGatewayOptions): Iterable<string> {
  const isStrong = (secret: unknown): boolean =>
    typeof secret === 'string' && secret.trim().length >= MIN_SECRET_LENGTH;
  if (secrets.length === 0 || !secrets.every(isStrong))
    yield `secret must have at least ${MIN_SECRET_LENGTH} characters; generate one with "openssl rand -hex 32"`;
  if (typeof path !== 'string' || !/^\/[\w\-.~%/]*$/.test(path))
    yield `path must be a plain path such as '/swarm', not ${JSON.stringify(path)}`;
  if (!Array.isArray(origins)) yield "origins must be an array, such as ['https://app.example.com']";
  else
    for (const origin of origins as unknown[])
      if (typeof origin !== 'string' || !/^[a-z][a-z\d+.-]*:\/\/[^\s/?#*A-Z]+$/.test(origin))
        yield `origins must have lowercase entries such as 'https://app.example.com', without a path or a wildcard, not ${JSON.stringify(origin)}`;
  if (ticketTtlMs !== undefined) yield* rangeProblem('ticketTtlMs', ticketTtlMs, 1_000);
  for (const [name, value] of Object.entries(limits))
    yield* rangeProblem(`limits.${name}`, value, name === 'frameBytes' ? 2_048 : 1);
}

function* rangeProblem(name: string, value: number, min: number): Iterable<string> {
  if (!Number.isInteger(value) || value < min || value > MAX_TIMER_MS)
    yield `${name} must be an integer from ${min} to ${MAX_TIMER_MS}, not ${String(value)}`;
}

function unknownOptions(prefix: string, given: object | undefined, names: readonly string[]): string[] {
  const groups = [
    { prefix: '', names: OPTIONS },
    { prefix: 'limits.', names: LIMITS },
  ];
  return Object.keys(given ?? {})
    .filter((name) => !names.includes(name))
    .map((name) => `${prefix}${name} is not a gateway option${suggestionFor(prefix, name, groups)}`);
}
