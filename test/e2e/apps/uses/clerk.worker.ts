import { ConflictException } from '@nestjs/common';
import { Ctx, EventPattern, MessagePattern, Payload, RpcException } from '@nestjs/microservices';
import {
  HandoffDecision,
  OnHandoff,
  type OnWorkerStart,
  resume,
  SwarmContext,
  SwarmRegistry,
  SwarmWorker,
  WorkerContext,
  type WorkerRef,
} from 'nestjs-swarm';
import { type Observable, of } from 'rxjs';
import { deleteWorker } from '../any-release.js';

export interface ClerkArgs {
  /** A group to join on each start. */
  readonly group?: string;
  /** If set, `onWorkerStart` throws an error with this message. */
  readonly fault?: string;
}

/** A call for a worker to make on the sender's behalf. */
export interface Errand {
  readonly to: WorkerRef;
  readonly pattern: string;
  readonly data?: unknown;
}

/**
 * A worker that replies, fails, or forwards calls on request, and records the casts and publishes it
 * receives.
 */
@SwarmWorker()
export class Clerk implements OnWorkerStart<ClerkArgs> {
  private told: string[] = [];

  constructor(private readonly registry: SwarmRegistry) {}

  async onWorkerStart(ctx: WorkerContext, { group, fault }: ClerkArgs): Promise<void> {
    if (fault !== undefined) throw new Error(fault);
    if (group !== undefined) await ctx.join(group);
  }

  @MessagePattern('echo')
  echo(@Payload() value: unknown): unknown {
    return value;
  }

  @MessagePattern('count')
  count(): Observable<number> {
    return of(1, 2, 3);
  }

  @EventPattern('note')
  note(@Payload() text: string): void {
    this.told.push(text);
  }

  @MessagePattern('notes')
  notes(): string[] {
    return this.told;
  }

  @MessagePattern('run')
  run(@Payload() { to, pattern, data }: Errand): Promise<unknown> {
    return to.call(pattern, data);
  }

  /** Returns a ref to this worker, and the sender's node. */
  @MessagePattern('present')
  present(@Ctx() { worker, from }: SwarmContext): {
    readonly ref: WorkerRef | undefined;
    readonly from: string;
  } {
    return { ref: this.registry.whereis(worker.name), from };
  }

  @MessagePattern('refuse')
  refuse(@Payload() how: 'http' | 'rpc' | 'error'): never {
    if (how === 'http') throw new ConflictException({ taken: 'a' });
    if (how === 'rpc') throw new RpcException({ taken: 'b' });
    throw Object.assign(new TypeError('taken: c'), { code: 'E_TAKEN' });
  }

  /** Fails the worker, so that it restarts without its notes. */
  @MessagePattern('collapse')
  collapse(@Ctx() { worker }: SwarmContext): void {
    worker.fail(new Error('it was told to'));
  }

  @MessagePattern('retire')
  retire(@Ctx() { worker }: SwarmContext): void {
    deleteWorker(worker);
  }

  @OnHandoff('begin')
  pack(): HandoffDecision<string[]> {
    return resume(this.told);
  }

  @OnHandoff('end')
  unpack(notes: string[]): void {
    this.told = notes;
  }
}
