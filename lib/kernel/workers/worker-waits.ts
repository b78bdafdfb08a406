// Tells what a call to one of this node's workers is waiting for, which is one edge in the graph that `CallCycles` searches.
import type { SwarmError } from '../../common/errors/index.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Activation } from './activation.js';
import type { CallScope } from './handlers/call-scope.js';
import type { Message } from './mailbox/message.js';

/** Stands in for the pattern of a wait for `unregister()`, which in turn waits for the worker's running handler. */
export const UNREGISTERING = '@swarm.unregister';

/** Names a handler's call. Without a pattern, the handler is waiting for the worker's start. */
export interface WaitingCall {
  readonly sender: string;
  readonly name: string;
  readonly pattern: string | undefined;
}

export interface Wait extends Omit<WaitingCall, 'sender'> {
  /** Unique on its node. */
  readonly id: number;
  /** Stands for the call's place in the code. */
  readonly site: string;
  readonly ageMs: number;
}

/** The running handler or start hook that must finish before a call can. */
export interface Blocker {
  /** Unique on its node. */
  readonly id: number;
  readonly handler: string;
  /** True if the call is still in the mailbox, so that it can be taken back. */
  readonly isQueued: boolean;
  readonly waits: readonly Wait[];
}

export class WorkerWaits {
  private readonly ids = new WeakMap<object, number>();
  private lastId = 0;

  constructor(
    private readonly runtime: Pick<Runtime, 'now'>,
    private readonly activations: ReadonlyMap<string, Activation>,
  ) {}

  /** True if a handler's call is in a worker's mailbox. */
  hasQueuedCall(name: string): boolean {
    const queued = this.activations.get(name)?.mailbox.waitingMessages ?? [];
    return queued.some(({ chain, isAnswered }) => chain.length > 0 && !isAnswered);
  }

  /** Returns the handler that all of a worker's queued messages wait for. With a `concurrency` above 1, there is none. */
  turnOf(name: string): Blocker | undefined {
    const worker = this.activations.get(name);
    return worker && this.describe(worker, worker.undoableScope, true);
  }

  blockerOf(call: WaitingCall): Blocker | undefined {
    const worker = this.activations.get(call.name);
    if (worker && call.pattern === UNREGISTERING) return this.describe(worker, worker.undoableScope, false);
    if (!worker || worker.isEnded) return undefined;
    if (!worker.hasStarted) return this.describe(worker, worker.startScope, false);
    const isCall = matcherOf(call);
    if (worker.mailbox.waitingMessages.some(isCall)) return this.turnOf(call.name);
    const running = [
      ...worker.mailbox.runningCalls,
      ...(worker.readers?.reads.mailbox.runningCalls ?? []),
    ].filter(isCall);
    // If several match, nothing shows which of them the sender's handler is waiting for.
    return running.length === 1
      ? this.describe(worker, running[0]!.handledIn as CallScope | undefined, false)
      : undefined;
  }

  /** Fails the latest such call that is still queued. Returns false if there is none. */
  withdraw(call: WaitingCall, error: SwarmError): boolean {
    const message = this.activations.get(call.name)?.mailbox.waitingMessages.findLast(matcherOf(call));
    if (!message) return false;
    // The mailbox then drops it like any other expired message.
    message.deadline = this.runtime.now() - 1;
    message.reply(error);
    return true;
  }

  private describe(
    { hosted }: Activation,
    scope: CallScope | undefined,
    isQueued: boolean,
  ): Blocker | undefined {
    if (!scope?.isRunning) return undefined;
    const now = this.runtime.now();
    const handler = scope.pattern ?? scope.hook ?? '';
    // A handler may call one worker a thousand times, of which the oldest call says enough.
    const waits = new Map<string, Wait>();
    for (const wait of scope.waits ?? []) {
      const { to, pattern, since } = wait;
      const site = `${hosted.definition.type}\n${handler}\n${pattern}`;
      for (const name of typeof to === 'string' ? [to] : to()) {
        const key = `${name}\n${pattern}`;
        if (!waits.has(key)) waits.set(key, { id: this.idOf(wait), name, pattern, site, ageMs: now - since });
      }
    }
    return { id: this.idOf(scope), handler, isQueued, waits: [...waits.values()] };
  }

  private idOf(object: object): number {
    if (!this.ids.has(object)) this.ids.set(object, ++this.lastId);
    return this.ids.get(object)!;
  }
}

function matcherOf({ sender, pattern }: WaitingCall): (message: Message) => boolean {
  return (one) =>
    one.kind === 'call' && !one.isAnswered && one.pattern === pattern && one.chain.at(-1) === sender;
}
