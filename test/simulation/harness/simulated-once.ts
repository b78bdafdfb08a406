import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { SwarmError } from '../../../lib/common/errors/index.js';
import { type HandoffDecision, resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { SwarmContext } from '../../../lib/kernel/workers/api/swarm-context.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { FencedAnswer } from './fence-log.js';
import type { SimulatedApp, SimulatedSwarm } from './simulated-swarm.js';

/** The payload for the `slow` handler, which increments the total and replies after `ms`. */
export interface SlowMessage {
  readonly token: string;
  readonly ms: number;
}

interface State {
  readonly total: number;
  readonly fence: number;
}

class Once {
  context!: WorkerContext;
  total = 0;
  /** The fencing token at the worker's last action. */
  fence = 0;
}

/**
 * Returns a worker type with a quorum, of which two activations must never act at the same time. Its actions
 * are recorded in the fence log.
 */
export function onceWorker(
  size: number,
  { key: node, runtime, activations, build: { assertMayAct } }: SimulatedApp,
  swarm: SimulatedSwarm,
): WorkerDefinition {
  const { fences } = swarm;
  const goesOn = (worker: Once): void => {
    const { name, fence } = worker.context;
    if (fence !== worker.fence) fences.resumed(name, fence, worker.fence, node);
    worker.fence = fence;
  };
  const count = (worker: Once, token: string, { worker: { name, fence } }: SwarmContext): void => {
    goesOn(worker);
    activations.handle(token, name, node, fence);
    worker.total++;
  };
  /** Simulates worker code that sends a message or registers a name, which the kernel may reject. */
  const act = ({ worker: { name, fence } }: SwarmContext): void => {
    try {
      assertMayAct('message');
    } catch (error) {
      if (error instanceof SwarmError) return;
      throw error;
    }
    fences.acted(name, fence, node);
  };
  const handlers: Record<string, HandlerEntry> = {
    add: {
      accepts: 'message',
      invoke(instance, payload, context: SwarmContext): FencedAnswer {
        const token = String(payload);
        count(instance as Once, token, context);
        act(context);
        const { fence } = context.worker;
        return { token, fence, endedUnder: fence, total: (instance as Once).total, endedMs: swarm.now };
      },
    },
    slow: {
      accepts: 'message',
      async invoke(instance, payload, context: SwarmContext): Promise<FencedAnswer> {
        const { token, ms } = payload as SlowMessage;
        const { fence } = context.worker;
        count(instance as Once, token, context);
        const { total } = instance as Once;
        await new Promise<void>((resolve) => runtime.after(ms, resolve));
        // The fencing token may have increased during the wait. This is the handler's last action.
        goesOn(instance as Once);
        act(context);
        return { token, fence, endedUnder: context.worker.fence, total, endedMs: swarm.now };
      },
    },
    total: { accepts: 'message', invoke: (instance) => (instance as Once).total },
  };
  return {
    type: 'Once',
    concurrency: 1,
    mailboxLimit: undefined,
    strategy: staticQuorumRing({ size }),
    create: () => new Once(),
    start(instance, context: WorkerContext) {
      const worker = instance as Once;
      worker.context = context;
      worker.fence = context.fence;
      activations.started(context.name, node);
    },
    begin(instance): HandoffDecision<State> {
      const worker = instance as Once;
      activations.statePacked(worker.context.name, node);
      return resume<State>({ total: worker.total, fence: worker.fence });
    },
    end(instance, state) {
      const worker = instance as Once;
      const { total, fence } = state as State;
      worker.total = total;
      fences.resumed(worker.context.name, worker.fence, fence, node);
    },
    conflict(instance, state) {
      (instance as Once).total += (state as State).total;
    },
    die(instance, reason) {
      const { name, fence } = (instance as Once).context;
      if (reason === 'unregistered') fences.ended(name, fence, node);
      activations.ended(name, node);
    },
    handler: (pattern) => handlers[pattern],
  };
}
