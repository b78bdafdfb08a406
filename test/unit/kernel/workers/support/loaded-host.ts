// A host in virtual time whose handlers can use the CPU, and open-loop load for it.
import type { SwarmError } from '../../../../../lib/common/errors/index.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { Message } from '../../../../../lib/kernel/workers/mailbox/message.js';
import { hostOf } from './host.js';

export interface Call {
  readonly sentAt: number;
  readonly timeoutMs: number;
  endedAt?: number;
  error?: SwarmError | undefined;
  hasRun: boolean;
}

export const isAnswered = ({ error, sentAt, endedAt = Infinity, timeoutMs }: Call): boolean =>
  !error && endedAt - sentAt <= timeoutMs;
export const isRefused = ({ error }: Call): boolean => error?.code === 'ERR_SWARM_MAILBOX_FULL';

export interface CallOptions {
  readonly name?: string;
  readonly pattern?: string;
  /** The handler's duration. */
  readonly ms?: number;
  readonly timeoutMs?: number;
}

/** `wait` and `other` wait for a timer. The remaining handlers use the CPU: at once, in a microtask, or after a timer. */
export async function loadedHost(workers = 1, more: Partial<WorkerDefinition> = {}) {
  const sleep = (ms: number) => new Promise<void>((resolve) => void runtime.after(ms, resolve));
  const handlerOf =
    (work: (ms: number) => unknown): HandlerEntry['invoke'] =>
    (_, payload) => {
      const [made, ms] = payload as [Call, number];
      made.hasRun = true;
      return work(ms);
    };
  const reasons = new Set<string>();
  const observer = { dispatching() {}, refused: (_: string, __: string, why: string) => reasons.add(why) };
  const { host, start, scheduler, runtime } = hostOf(
    more,
    {
      wait: handlerOf(sleep),
      other: handlerOf(sleep),
      sync: handlerOf(block),
      afterAwait: handlerOf((ms) => Promise.resolve(ms).then(block)),
      afterTimer: handlerOf((ms) => sleep(10).then(() => block(ms))),
    },
    { mailboxLimit: 10_000, observer },
  );

  /** Virtual time stands still during a task, so the node's clock runs ahead while the node is busy. */
  let busyUntil = 0;
  function block(ms: number): void {
    busyUntil = runtime.now() + ms;
  }
  runtime.now = () => Math.max(scheduler.now, busyUntil);
  runtime.after = (ms, task) => scheduler.schedule(runtime.now() + ms, task);
  runtime.defer = (task) => void runtime.after(0, task);
  for (let index = 0; index < workers; index++) await start(`worker-${index}`);

  let sent = 0;
  function call(options: CallOptions = {}): Call {
    const { name = `worker-${sent++ % workers}`, pattern = 'wait', ms = 100, timeoutMs = 5_000 } = options;
    const made: Call = { sentAt: scheduler.now, timeoutMs, hasRun: false };
    const replied = (_: Message, error: SwarmError | undefined): void =>
      void Object.assign(made, { error, endedAt: runtime.now() });
    const message = Message.call(
      { name, pattern, body: { value: [made, ms] }, envelope: undefined, from: 'there' },
      { hops: 0, deadline: runtime.now() + timeoutMs, timeoutMs, replyTo: { replied } },
    );
    message.since = runtime.now();
    host.deliver(message);
    return made;
  }

  /** Makes calls at a steady rate. Some may still be waiting when it returns. */
  async function offer(perSecond: number, ms: number, options: () => CallOptions = () => ({})) {
    const calls: Call[] = [];
    for (let at = 0; at < ms; at += 1_000 / perSecond)
      scheduler.schedule(scheduler.now + at, () => calls.push(call(options())));
    await scheduler.advance(ms);
    return calls;
  }

  /** Returns the timely replies per second to the calls that `load` makes, leaving out the first `fromMs`. */
  async function goodput(fromMs: number, load: () => Promise<Call[]>): Promise<number> {
    const from = scheduler.now + fromMs;
    const calls = await load();
    return (
      (1_000 * calls.filter((one) => isAnswered(one) && one.endedAt! > from).length) / (scheduler.now - from)
    );
  }

  await scheduler.advance(1_000);
  const advance = (ms: number) => scheduler.advance(ms);
  return { host, scheduler, runtime, reasons, call, offer, goodput, block, advance };
}
