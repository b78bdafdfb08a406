// A common interface over ioredis and node-redis for running a Lua script on the primary that owns a key.
import { createHash } from 'node:crypto';
import { SwarmConfigurationError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';

/**
 * An `ioredis` client, a `redis` client from `createClient` or `createClientPool`, or any object with a
 * compatible method for sending a command.
 */
export type RedisClient =
  | { call(command: string, ...args: string[]): Promise<unknown> }
  | { sendCommand(command: string[]): Promise<unknown> };

/** A node-redis client from `createCluster`. */
interface NodeRedisCluster {
  readonly getSlotRandomNode: unknown;
  sendCommand(firstKey: string, isReadonly: boolean, command: string[]): Promise<unknown>;
}

/** A node-redis client from `createSentinel`. */
interface NodeRedisSentinel {
  readonly getSentinelNode: unknown;
  sendCommand(isReadonly: boolean, command: string[]): Promise<unknown>;
}

/** A node-redis cluster or Sentinel client, whose `sendCommand` takes extra routing arguments. */
export type RoutingRedisClient = NodeRedisCluster | NodeRedisSentinel;

export class RedisScript {
  /** The SHA-1 digest that Redis caches the script under, for use with EVALSHA. */
  readonly sha: string;

  constructor(readonly source: string) {
    this.sha = createHash('sha1').update(source).digest('hex');
  }
}

export class ScriptRunner {
  /**
   * The ioredis `keyPrefix` option, or an empty string. node-redis never applies its prefix to `sendCommand`.
   */
  readonly keyPrefix: string = '';
  /** True if the client is an ioredis `Cluster`. */
  readonly isIoredisCluster: boolean = false;
  /** True if an ioredis client uses Sentinel, but doesn't listen for its failovers. */
  readonly missesFailovers: boolean = false;

  /** @throws SwarmConfigurationError if the object isn't a Redis client */
  constructor(private readonly client: RedisClient | RoutingRedisClient) {
    const { call, sendCommand, options, isCluster } = (client ?? {}) as {
      readonly call?: unknown;
      readonly sendCommand?: unknown;
      readonly options?: { keyPrefix?: string | Buffer; sentinels?: unknown; failoverDetector?: unknown };
      readonly isCluster?: unknown;
    };
    if (typeof call === 'function') {
      this.keyPrefix = String(options?.keyPrefix ?? '');
      this.isIoredisCluster = isCluster === true;
      this.missesFailovers = Boolean(options?.sentinels) && !options?.failoverDetector;
    } else if (typeof sendCommand !== 'function') {
      const fault = 'the client must have a call or sendCommand method, like an ioredis or redis client';
      throw new SwarmConfigurationError([fault], 'redisStore');
    }
  }

  /**
   * Runs a script on the primary that owns the first key. Any Buffers in the reply are converted to strings.
   */
  async run(
    script: RedisScript,
    keys: readonly [string, ...string[]],
    args: readonly string[],
  ): Promise<unknown> {
    const rest = [String(keys.length), ...keys, ...args];
    const reply = await this.send(keys[0], 'EVALSHA', [script.sha, ...rest]).catch((error: unknown) => {
      if (!messageOf(error).includes('NOSCRIPT')) throw error;
      return this.send(keys[0], 'EVAL', [script.source, ...rest]);
    });
    return withStrings(reply);
  }

  /**
   * @param command must be uppercase. For a lowercase command, ioredis before 5.9 would apply its
   * `keyPrefix`, changing where new rows go.
   */
  private async send(key: string, command: string, args: string[]): Promise<unknown> {
    const { client } = this;
    if ('call' in client) return client.call(command, ...args);
    if ('getSlotRandomNode' in client) return client.sendCommand(key, false, [command, ...args]);
    if ('getSentinelNode' in client) return client.sendCommand(false, [command, ...args]);
    return client.sendCommand([command, ...args]);
  }
}

function withStrings(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(withStrings);
  return Buffer.isBuffer(reply) ? reply.toString() : reply;
}
