import type { Call } from '../../../network/history/support/history.js';
import type { Version } from '../history/version.js';

export interface LoadSpec {
  /** The workers, which are called in turn. */
  readonly names: readonly string[];
  readonly pattern: string;
  readonly perSecond: number;
}

interface Load {
  readonly timer: NodeJS.Timeout;
  readonly calls: Array<Promise<Call[]>>;
  /** The number of calls that have succeeded since the last failure. */
  streak: number;
}

type Send = (name: string, pattern: string, item: number, key: string | undefined) => Promise<unknown>;

/** Every call whose item is a multiple of this has an idempotency key, and is repeated once. */
const KEYED_EVERY = 7;

/** Appends unique items at steady rates, without waiting for replies, and records every call. */
export class Loads {
  private readonly loads = new Map<string, Load>();
  private lastItem = 0;

  constructor(
    private readonly node: string,
    private readonly send: Send,
  ) {}

  start(label: string, { names, pattern, perSecond }: LoadSpec): void {
    const startedAt = performance.now();
    const calls: Load['calls'] = [];
    const sendDue = (): void => {
      while (calls.length < ((performance.now() - startedAt) / 1_000) * perSecond)
        calls.push(this.append(load, names[calls.length % names.length]!, pattern));
    };
    const load: Load = { timer: setInterval(sendDue, 5), calls, streak: 0 };
    this.loads.set(label, load);
  }

  /** Resolves to a load's calls once they have all ended. */
  async stop(label: string): Promise<Call[]> {
    const { timer, calls } = this.loads.get(label)!;
    clearInterval(timer);
    return (await Promise.all(calls)).flat();
  }

  streakOf(label: string): number {
    return this.loads.get(label)!.streak;
  }

  private async append(load: Load, name: string, pattern: string): Promise<Call[]> {
    const item = ++this.lastItem;
    const key = item % KEYED_EVERY === 0 ? `key-${item}` : undefined;
    const attempt = async (): Promise<Call> => {
      const start = performance.now();
      const outcome = await this.send(name, pattern, item, key).then(
        (reply) => ({ reply: reply as Version }),
        (error: { code?: string }) => ({ error: error.code ?? String(error) }),
      );
      load.streak = 'reply' in outcome ? load.streak + 1 : 0;
      const request = { name, pattern: 'append', item, ...(key && { key }) } as const;
      return { ...request, node: this.node, start, end: performance.now(), ...outcome };
    };
    return key ? [await attempt(), await attempt()] : [await attempt()];
  }
}
