// Lets the gateway send messages on behalf of its clients. A ticket carries a client's identity from the HTTP request
// that issued it to the socket that uses it, which may be on another node.
import type { Type } from '@nestjs/common';
import { NoNodeAvailableError } from '../../common/errors/index.js';
import { createPayloadCodec } from '../../common/payload/payload-codec.js';
import type { PayloadCodec, PayloadRules } from '../../common/payload/payload.interface.js';
import type { SwarmCaller } from '../../kernel/workers/api/swarm-caller.interface.js';
import { hashOf } from '../../kernel/workers/handlers/message-id.js';
import { clientKeyOf } from '../../kernel/workers/retries/client-keys.js';
import { type ClientIdentity, ContextPropagator } from '../context/context-propagator.js';
import { durabilityOf, workerOptionsOf } from '../decorators/worker-metadata.js';
import type { KernelHolder } from './kernel-holder.js';
import { rowIfRunning } from './send-message.js';
import type { WorkerRef } from './worker-ref.interface.js';
import { WorkerRefs, withSender } from './worker-ref.js';

export type { ClientIdentity };

/** A caller shares each message's envelope with the request context and the trace. */
const RULES: PayloadRules = { root: 'caller', instances: 'flatten', maxBytes: 4 * 1024 };

export class ClientAccess {
  private readonly codec: PayloadCodec;

  constructor(private readonly holder: KernelHolder) {
    this.codec = createPayloadCodec({ refs: new WorkerRefs(holder) });
  }

  /**
   * Serializes a caller, along with the current request context.
   *
   * @throws TypeError, UnserializableError, or PayloadTooLargeError if either is invalid
   */
  identify(caller: SwarmCaller): ClientIdentity {
    const bytes = this.codec.encode(caller, RULES);
    // An `id` that is a class's getter wouldn't be serialized.
    const id: unknown = (this.codec.decode(bytes) as Partial<SwarmCaller> | null | undefined)?.id;
    if (typeof id !== 'string' || id === '') throw new TypeError('caller.id must be a non-empty string');
    return { caller: bytes, context: this.holder.propagator?.captureContext() };
  }

  /**
   * Returns a copy of a ref whose calls, casts, and streams have a client's caller and request context, in any async
   * context. Its idempotency keys belong to that caller, and go to the clients' pool.
   *
   * @param repeatedIn for resent calls, the incarnation that the client knew before it first sent them. No other knows
   * their keys, so they fail there with `WorkerNotFoundError`.
   */
  refFor<W>(ref: WorkerRef<W>, identity: ClientIdentity, repeatedIn?: string): WorkerRef<W> {
    const { holder } = this;
    const { id } = this.codec.decode(identity.caller) as SwarmCaller;
    return withSender(ref, {
      get kernel() {
        return holder.kernel;
      },
      optionWarnings: holder.optionWarnings,
      propagator: (holder.propagator ?? ContextPropagator.CALLERS_ONLY).forClient(identity),
      clientKeyOf: (key) => clientKeyOf(id, key),
      isFirstRegistration:
        repeatedIn === undefined
          ? undefined
          : (registration) => this.incarnationOf(registration) === repeatedIn,
    });
  }

  /** Returns a digest that identifies a worker from its creation to its ending, without exposing a node's ID. */
  incarnationOf(registration: string): string {
    return hashOf(registration);
  }

  /** Returns a worker's registration, if it's in this node's copy of the registry. */
  knownRegistration(name: string): string | undefined {
    return rowIfRunning(this.holder.kernelIfBuilt(), name)?.registration;
  }

  /** Returns the registration that a ref from `locate()` or `registerOrGet()` was created for. */
  registrationOf(ref: WorkerRef): string | undefined {
    return new WorkerRefs(this.holder).describe(ref)?.registration;
  }

  /** @throws NoNodeAvailableError if a node that hosts this type is too old for clients' messages */
  assertHostsAreCurrent(type: string): void {
    const host = this.holder.kernel.hostWithout('Message.caller', type);
    if (host === undefined) return;
    throw new NoNodeAvailableError(
      `${host} hosts ${type} workers, and its version of nestjs-swarm is too old for clients; finish upgrading the cluster first`,
    );
  }
}

/** True if the workers of a class accept idempotency keys. */
export function acceptsKeys(worker: Type): boolean {
  return (workerOptionsOf(worker)?.concurrency ?? 1) === 1 && durabilityOf(worker, false) !== 'moves';
}
