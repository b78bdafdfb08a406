// Holds back the operations of a controller's message handlers until the node has started. A hybrid application needs that,
// because `startAllMicroservices()` delivers a broker's backlog before `listen()` runs the bootstrap hooks. Other code
// doesn't wait, because the bootstrap may be waiting for it.
import { AsyncResource } from 'node:async_hooks';
import { NotStartedError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import { onAbort } from '../../common/runtime/on-abort.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { scopeStorage } from '../../kernel/workers/handlers/call-scope.js';
import { isInRpcHandler, trackRpcHandlers } from '../internals/rpc-handlers.js';

const MAX_WAITING = 100_000;
/** Longer than platforms wait for a start. Only a bootstrap that waits for a message handler should get here. */
const MAX_WAIT_MS = 600_000;
/** The node checks the size when it sends the message. */
const DATA_RULES = { root: 'data', instances: 'flatten', maxBytes: Infinity } as const;

interface EarlyOperationsParts {
  readonly runtime: Runtime;
  readonly codec: PayloadCodec;
  readonly logger: KernelLogger;
  readonly callTimeoutMs: number;
}

export class EarlyOperations {
  private readonly waiting = new Set<() => void>();
  private readonly stopTracking = trackRpcHandlers();
  private isReleased = false;
  private hasWarned = false;

  constructor(private readonly parts: EarlyOperationsParts) {}

  /** False for a worker that runs while its node joins, because its messages are tied to its handler. */
  get mustWait(): boolean {
    return !this.isReleased && !scopeStorage.getStore() && isInRpcHandler();
  }

  /** Copies values until the node has its own codec. */
  get codec(): PayloadCodec {
    return this.parts.codec;
  }

  /** Runs an operation with a copy of `data` once the node has started. */
  run<T>(operation: (data: unknown) => Promise<T>, data?: unknown, signal?: AbortSignal): Promise<T> {
    const { runtime, callTimeoutMs } = this.parts;
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const remove = this.add(data, (copy) => {
        stopWaiting();
        resolve(operation(copy));
      });
      const stopWaiting = (): void => {
        remove();
        timer.cancel();
        stopListening?.();
      };
      const fail = (): void => {
        stopWaiting();
        reject(signal?.aborted ? (signal.reason as Error) : new NotStartedError());
      };
      const keepWaiting = (): void => {
        this.warnOnce();
        timer = runtime.after(MAX_WAIT_MS, fail);
      };
      let timer = runtime.after(callTimeoutMs, keepWaiting);
      const stopListening = signal && onAbort(signal, fail);
    });
  }

  /** Like `run`, for a cast or a publish. It needs no timeout, because nothing can wait for it. */
  send(operation: (data: unknown) => unknown, data: unknown): void {
    this.add(data, (copy) => {
      try {
        operation(copy);
      } catch (error) {
        this.parts.logger.error(
          `Dropped a message that was sent before the node started: ${messageOf(error)}`,
        );
      }
    });
  }

  /** Runs the operations in order. Call it once. If the node has failed to start, they fail like any later ones. */
  release(): void {
    this.isReleased = true;
    this.stopTracking();
    for (const resume of this.waiting) resume();
    this.waiting.clear();
  }

  private warnOnce(): void {
    if (this.hasWarned) return;
    this.hasWarned = true;
    this.parts.logger.warn(
      'Message handlers are waiting for the swarm to start. If your startup code awaits one, move it after app.listen() or app.init()',
    );
  }

  private add(data: unknown, operation: (data: unknown) => void): () => void {
    if (this.waiting.size >= MAX_WAITING) throw new NotStartedError();
    const copy = this.parts.codec.copy(data, DATA_RULES);
    const resume = AsyncResource.bind(() => operation(copy));
    this.waiting.add(resume);
    return () => void this.waiting.delete(resume);
  }
}
