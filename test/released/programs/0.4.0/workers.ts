// Written against 0.4.0. Never changed: see the README of the folder above.
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  OnHandoff,
  type RegistryEvent,
  SwarmContext,
  SwarmState,
  SwarmWorker,
  type SwarmWorkerOptions,
  type WorkerContext,
} from 'nestjs-swarm';

export const workerOptions: SwarmWorkerOptions[] = [
  { linearizable: true, removedFields: ['legacyTotal'] },
  { idempotency: { whenFull: 'reject', scope: () => 'tenant-1', incremental: true } },
  { idempotency: { whenFull: 'evict', scope: () => undefined } },
  { idempotency: { whenFull: undefined, scope: undefined, incremental: undefined } },
  { linearizable: undefined, removedFields: undefined },
];

@SwarmWorker()
export class Cart {
  @SwarmState({ unpack: (saved: string | string[]) => [saved].flat() }) private items: string[] = [];
  wasAsleep = false;

  onWorkerStart(context: WorkerContext<Cart>): void {
    context.remind('expire', { inMs: 1_000 }, 'tea');
  }

  @MessagePattern('add')
  add(@Payload() item: string, @Ctx() ctx: SwarmContext<Cart>): number {
    ctx.worker.remind('expire', { inMs: 1_000, key: item }, item);
    return this.items.push(item);
  }

  @MessagePattern('expire')
  expire(@Payload() item: string, @Ctx() ctx: SwarmContext): void {
    if (ctx.kind === 'reminder') this.items = this.items.filter((one) => one !== item);
  }

  @OnHandoff('die')
  die(_reason: string, { sleeping }: { readonly sleeping: boolean }): void {
    this.wasAsleep = sleeping;
  }
}

export function isDeleted({ type, sleeping }: RegistryEvent): boolean {
  return type === 'unregistered' && !sleeping;
}
