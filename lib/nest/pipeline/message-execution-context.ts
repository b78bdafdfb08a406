import type { ExecutionContext, Type } from '@nestjs/common';
import type { SwarmContext } from '../../kernel/workers/api/swarm-context.js';

/**
 * The `ExecutionContext` that exception filters and parameter decorators receive for a message. Nest creates
 * an equivalent one for guards and interceptors.
 */
export class MessageExecutionContext implements ExecutionContext {
  private readonly args: readonly unknown[];

  constructor(
    private readonly type: string,
    private readonly cls: Type<object>,
    private readonly method: string,
    payload: unknown,
    context: SwarmContext,
  ) {
    this.args = [payload, context];
  }

  getType<T extends string>(): T {
    return this.type as T;
  }

  getClass<T>(): Type<T> {
    return this.cls as Type<T>;
  }

  getHandler(): (...args: unknown[]) => unknown {
    return (this.cls.prototype as Record<string, (...args: unknown[]) => unknown>)[this.method]!;
  }

  getArgs<T extends unknown[]>(): T {
    return [...this.args] as T;
  }

  getArgByIndex<T>(index: number): T {
    return this.args[index] as T;
  }

  switchToRpc() {
    return { getData: <T>() => this.getArgByIndex<T>(0), getContext: <T>() => this.getArgByIndex<T>(1) };
  }

  /** Mirrors Nest's behavior for non-HTTP messages, for filters that don't check the context type first. */
  switchToHttp() {
    return {
      getRequest: <T>() => this.getArgByIndex<T>(0),
      getResponse: <T>() => this.getArgByIndex<T>(1),
      getNext: <T>() => this.getArgByIndex<T>(2),
    };
  }

  switchToWs() {
    return {
      getClient: <T>() => this.getArgByIndex<T>(0),
      getData: <T>() => this.getArgByIndex<T>(1),
      getPattern: () => this.getArgByIndex<string>(1),
    };
  }
}
