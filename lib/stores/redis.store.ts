import { SwarmConfigurationError } from '../errors/index.js';
import { messageOf } from '../errors/thrown.js';
import { withFields } from '../runtime/with-fields.js';
import { redisScript, RETURNED_FIELDS } from './redis.script.js';
import type { StateStore } from './state-store.js';
import {
  ROW_FORMAT,
  StoreBackend,
  withNumbers,
  type Row,
  type RowClaim,
  type RowRemoval,
  type RowResult,
  type RowSave,
} from './store-backend.js';
import type { StoreOperation } from './store.error.js';

/** A client of `ioredis` or `redis`, or what sends one command. */
export type RedisClient =
  | { call(command: string, ...args: string[]): Promise<unknown> }
  | { sendCommand(command: string[]): Promise<unknown> };

/** States in one hash for each worker, which a person can read. `prefix` default: `swarm:`. */
export function redisStore(
  client: RedisClient,
  options: { readonly prefix?: string | undefined } = {},
): StateStore {
  const { call, sendCommand } = (client ?? {}) as { call?: unknown; sendCommand?: unknown };
  if (typeof call !== 'function' && typeof sendCommand !== 'function') {
    const fault = 'the client needs a method call or sendCommand, as those of ioredis and redis have';
    throw new SwarmConfigurationError([fault], 'redisStore');
  }
  return new RedisBackend(client, options.prefix ?? 'swarm:');
}

type Fields = Readonly<Record<string, string | number | null | undefined>>;

/** A request as the script reads it. */
interface ScriptRequest extends Partial<RowRemoval> {
  readonly name: string;
  readonly revision?: number;
  readonly registration?: string | undefined;
  readonly dueAt?: Date | null;
  /** The fields to write. */
  readonly fields?: Fields | undefined;
}

class RedisBackend extends StoreBackend {
  readonly database = 'Redis';

  constructor(
    private readonly client: RedisClient,
    private readonly prefix: string,
  ) {
    super();
  }

  async claim(cluster: string, requests: readonly RowClaim[]): Promise<RowResult[]> {
    const savedAt = new Date().toISOString();
    const claims = requests.map((request) => {
      const { name, fence, node, insert } = request;
      const fields =
        insert && withFields(insert, { name, fence, node, savedAt, revision: 0, format: ROW_FORMAT });
      return withFields(request, { fields });
    });
    return this.run('claim', cluster, claims);
  }

  async save(cluster: string, requests: readonly RowSave[]): Promise<RowResult[]> {
    const savedAt = new Date().toISOString();
    const saves = requests.map((request) => {
      const { revision, state, reminders, groups } = request;
      const dueAt = request.dueAt?.toISOString();
      return withFields(request, { fields: { revision, state, reminders, dueAt, groups, savedAt } });
    });
    return this.run('save', cluster, saves);
  }

  async remove(cluster: string, requests: readonly RowRemoval[]): Promise<RowResult[]> {
    return this.run('remove', cluster, requests);
  }

  async find(cluster: string, names: readonly string[]): Promise<Array<Row | undefined>> {
    const requests = names.map((name) => ({ name }));
    return (await this.run('find', cluster, requests)).map(({ row }) => row);
  }

  async due(cluster: string, at: Date, skip: number, limit: number): Promise<string[]> {
    const key = this.keyOf(cluster);
    const range = ['-inf', String(at.getTime()), 'LIMIT', String(skip), String(limit)];
    return (await this.send('ZRANGEBYSCORE', key, ...range)) as string[];
  }

  async reminders(cluster: string, names: readonly string[]): Promise<Array<string | null | undefined>> {
    const key = this.keyOf(cluster);
    const values = names.map((name) => this.send('HGET', `${key}:${name}`, 'reminders'));
    return (await Promise.all(values)) as Array<string | null>;
  }

  /** The braces put all workers of a cluster on one node of a Redis Cluster, because a script can reach only one. */
  private keyOf(cluster: string): string {
    return `${this.prefix}{${encodeURIComponent(cluster)}}`;
  }

  private async run(
    operation: StoreOperation,
    cluster: string,
    requests: readonly ScriptRequest[],
  ): Promise<RowResult[]> {
    const key = this.keyOf(cluster);
    const keys = [key, ...requests.map(({ name }) => `${key}:${name}`)];
    const args = [String(keys.length), ...keys, operation, ...requests.flatMap(argumentsOf)];
    const results = await this.send('EVALSHA', redisScript.sha, ...args).catch((error: unknown) => {
      if (!messageOf(error).includes('NOSCRIPT')) throw error;
      return this.send('EVAL', redisScript.source, ...args);
    });
    return (results as unknown[][]).map((result, index) =>
      resultOf(result, (requests[index] as ScriptRequest).name),
    );
  }

  private async send(command: string, ...args: string[]): Promise<unknown> {
    const { client } = this;
    return 'call' in client ? client.call(command, ...args) : client.sendCommand([command, ...args]);
  }
}

/** The arguments in the order in which the script reads them. */
function argumentsOf({ fence, node, revision, registration, dueAt, fields = {} }: ScriptRequest): string[] {
  const values = Object.entries(fields).flatMap(([field, value]) =>
    value === null || value === undefined ? [] : [field, String(value)],
  );
  const known = [fence, node, revision, registration, dueAt?.getTime(), values.length];
  return [...known.map((value) => String(value ?? '')), ...values];
}

function resultOf([isDone, ...values]: readonly unknown[], name: string): RowResult {
  const fields = Object.fromEntries(RETURNED_FIELDS.map((field, index) => [field, values[index] ?? null]));
  return {
    isDone: Number(isDone) === 1,
    // A hash without a format does not exist.
    row:
      typeof fields.format === 'string'
        ? withNumbers(withFields(fields, { name }) as unknown as Row)
        : undefined,
    state: values[RETURNED_FIELDS.length] as string | null | undefined,
    reminders: values[RETURNED_FIELDS.length + 1] as string | null | undefined,
  };
}
