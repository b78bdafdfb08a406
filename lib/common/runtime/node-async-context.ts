import { AsyncResource } from 'node:async_hooks';

/**
 * Captures the async context in which it's created, which for a node is the application's startup.
 *
 * Code that runs in this context doesn't inherit the `AsyncLocalStorage` store of the request that triggered
 * it, so its timers, promises, and sockets don't retain that request.
 */
export class NodeAsyncContext extends AsyncResource {
  constructor() {
    super('Swarm');
  }
}

/** The async context in which the library was loaded. No application code ever runs in it. */
const LOAD_CONTEXT = new NodeAsyncContext();

/**
 * Returns a new async context that belongs to no request, even if the application was started by one. On Node.js 20,
 * `AsyncLocalStorage.enterWith` changes the context that it's called in, but doesn't affect the next result.
 */
export function emptyAsyncContext(): NodeAsyncContext {
  return LOAD_CONTEXT.runInAsyncScope(() => new NodeAsyncContext());
}

/** Contexts are created in batches, because entering their origin costs as much as creating one. */
const CONTEXTS_PER_BATCH = 32;

/**
 * Gives each piece of application code an async context of its own. If two of them shared one, a value that the first
 * sets with `AsyncLocalStorage.enterWith`, such as the current user, would still be there for the second.
 */
export class IsolatedContexts {
  private readonly unused: AsyncResource[] = [];

  /** @param origin has the values that each new context starts with. No other code may run in it. */
  constructor(private readonly origin: NodeAsyncContext) {}

  create(): AsyncResource {
    if (this.unused.length === 0) this.origin.runInAsyncScope(this.createBatch, this);
    return this.unused.pop()!;
  }

  /** Runs `work` in a new context. */
  runInAsyncScope<This, T>(work: (this: This) => T, thisArg?: This): T {
    return this.create().runInAsyncScope(work, thisArg);
  }

  private createBatch(): void {
    const options = { triggerAsyncId: this.origin.asyncId() };
    while (this.unused.length < CONTEXTS_PER_BATCH)
      this.unused.push(new AsyncResource('SwarmWorker', options));
  }
}
