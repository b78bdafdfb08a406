// The refs that send messages with one ticket's caller and request context. A request keeps those that its session had
// when it arrived, so a renewal can't change the tenant of a call that is still waiting in the gateway.
import type { ClientAccess, ClientIdentity } from '../nest/services/client-access.js';
import type { WorkerRef } from '../nest/services/worker-ref.interface.js';

export class CallerRefs {
  /** Reaches any incarnation, and starts the worker if the ticket allows that. */
  readonly ref: WorkerRef;
  /** The ref for first attempts, which nearly always name the same incarnation. */
  private bound: { readonly incarnation: string; readonly ref: WorkerRef } | undefined;

  constructor(
    private readonly access: ClientAccess,
    private readonly worker: { readonly ref: WorkerRef; readonly existing: WorkerRef },
    private readonly identity: ClientIdentity,
  ) {
    this.ref = access.refFor(worker.ref, identity);
  }

  /** Returns a ref whose calls reach only this incarnation. */
  refTo(incarnation: string, isResent: boolean): WorkerRef {
    if (!isResent && this.bound?.incarnation === incarnation) return this.bound.ref;
    const ref = this.access.refFor(this.worker.existing, this.identity, incarnation, isResent);
    if (!isResent) this.bound = { incarnation, ref };
    return ref;
  }
}
