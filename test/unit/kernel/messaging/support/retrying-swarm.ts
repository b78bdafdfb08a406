// A cluster in virtual time with one counter, and a client-only node that calls it.
import { bytesOf } from '../../../../../lib/common/payload/state-bytes.js';
import type { VirtualClocks } from '../../../../../lib/common/runtime/virtual-runtime.js';
import type { OutgoingCall } from '../../../../../lib/kernel/messaging/outgoing-call.js';
import type { SwarmContext } from '../../../../../lib/kernel/workers/api/swarm-context.js';
import type { WorkerDefinition } from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { type Frame, FrameKind } from '../../../../../lib/protocol/frame.js';
import type { StateStore } from '../../../../../lib/stores/index.js';
import { KernelSwarm, type KernelSwarmNode, workerType } from '../../assembly/support/kernel-swarm.js';

export interface Counter {
  log: unknown[];
}

export interface RetryingOptions {
  readonly hosts?: number;
  readonly store?: StateStore | undefined;
  /** The clocks of all nodes. */
  readonly clocks?: VirtualClocks;
  readonly definition?: Partial<WorkerDefinition>;
}

const RECORDED = ['add', 'slowAdd', 'peek', 'addAndThrow', 'checkpoint', 'fail', 'reply'];

export async function retryingSwarm({ hosts = 3, store, definition, clocks = {} }: RetryingOptions = {}) {
  const swarm = new KernelSwarm();
  /** Every run of a handler, on any node. */
  const runs: Array<{ readonly pattern: string; readonly id: string; readonly ctx: SwarmContext }> = [];
  const wait = (ms: number) =>
    new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.scheduler.now + ms, resolve));
  const handlers: Record<string, (counter: Counter, data: unknown, ctx: SwarmContext) => unknown> = {
    add: ({ log }, data) => log.push(data),
    slowAdd: ({ log }, data) => wait(200).then(() => log.push(data)),
    peek: ({ log }) => [...log],
    read: ({ log }) => wait(200).then(() => [...log]),
    addAndThrow({ log }, data) {
      log.push(data);
      throw new Error(`threw after ${log.length}`);
    },
    async checkpoint({ log }, data, { worker }) {
      log.push(data);
      await worker.save();
      await wait(200);
      return log.length;
    },
    fail({ log }, data, { worker }) {
      log.push(data);
      worker.fail(new Error('poisoned'));
      return wait(200);
    },
    reply: ({ log }, bytes) => 'x'.repeat(bytes as number) + log.push('reply'),
  };
  const type = workerType('Device', {
    fields: [{ key: 'log', name: 'log' }],
    isReplicated: true,
    isStored: true,
    retryCalls: true,
    retryable: { readOnly: ['read'], recorded: RECORDED },
    create: (): Counter => ({ log: [] }),
    handler: (pattern) => ({
      accepts: 'message',
      isReadOnly: pattern === 'read',
      invoke(counter, data, ctx) {
        runs.push({ pattern, id: ctx.messageId, ctx });
        return handlers[pattern]!(counter as Counter, data, ctx);
      },
    }),
    ...definition,
  });
  const options = { types: [type], store, clocks };
  await swarm.form(hosts, options);
  const client = swarm.boot({ ...options, hosting: false });
  await swarm.settle(client.started);
  const name = swarm.nameFor(swarm.nodes[0]!);
  await swarm.settle(client.kernel.register(name, 'Device', undefined, {}));
  await swarm.scheduler.advance(500);

  const host = (): KernelSwarmNode =>
    swarm.nodes.find(({ kernel }) => kernel.self.id === client.kernel.lookup(name)?.node)!;
  /** Starts a call. The promise resolves to its reply, or to its error's code and message. */
  const start = (pattern: string, data?: unknown, more: Partial<OutgoingCall> = {}, from = client) =>
    from.kernel
      .call(name, { pattern, data, timeoutMs: 30_000, chain: [], ...more })
      .catch(({ code, message }: Error & { code: string }) => ({ code, message }));
  const loseReplies = (): void => void (swarm.loses = ({ kind }) => kind === FrameKind.Answer);
  const heal = (): void => void (swarm.loses = () => false);
  return {
    ...{ swarm, client, name, options, runs, host, start, loseReplies, heal },
    call: (...call: Parameters<typeof start>) => swarm.settle(start(...call)),
    advance: (ms: number) => swarm.scheduler.advance(ms),
    runsOf: (pattern: string) => runs.filter((run) => run.pattern === pattern),
    /** Lets the worker handle and save what `send` sends, but loses the replies. */
    async unanswered<T>(send: () => T): Promise<{ readonly sent: T }> {
      loseReplies();
      const sent = send();
      await swarm.scheduler.advance(1_000);
      heal();
      return { sent };
    },
    breakLink: () => swarm.network.breakLink(client.key, host().key),
    crashHost: () => swarm.crash(host()),
    /** Collects the states that are sent to replica nodes from now on. */
    watchSaves(): Uint8Array[] {
      const states: Uint8Array[] = [];
      swarm.loses = (frame: Frame) => {
        if (frame.kind === FrameKind.SaveStates) states.push(...frame.states.map((one) => bytesOf(one[4])));
        return false;
      };
      return states;
    },
  };
}
