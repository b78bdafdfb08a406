// Written against 0.1.0. Never changed: see the README of the folder above.
import {
  type ArgumentsHost,
  type CanActivate,
  type ExecutionContext,
  Injectable,
  UseGuards,
} from '@nestjs/common';
import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import {
  DieReason,
  HandoffDecision,
  ignore,
  isSwarmContext,
  OnHandoff,
  type OnWorkerStart,
  restart,
  type RestartPolicy,
  resume,
  ring,
  staticQuorumRing,
  SwarmContext,
  SwarmWorker,
  type SwarmWorkerOptions,
  WorkerContext,
  type WorkerRef,
} from 'nestjs-swarm';
import { type Observable, of } from 'rxjs';

export interface DeviceArgs {
  readonly model: string;
}

export class Reading {
  value!: number;
  at?: Date;
}

@Injectable()
export class SwarmOnly implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const host: ArgumentsHost = context;
    return isSwarmContext(host) && context.switchToRpc().getContext<SwarmContext>().from !== '';
  }
}

const restarts: RestartPolicy[] = ['transient', 'permanent', 'temporary'];
const options: SwarmWorkerOptions = {
  type: 'device',
  strategy: ring(),
  labels: { zone: 'a' },
  restart: restarts[0],
  maxRestarts: 3,
  withinMs: 10_000,
  concurrency: 2,
  mailboxLimit: 100,
};

@SwarmWorker(options)
export class Device implements OnWorkerStart<DeviceArgs> {
  private total = 0;
  private context: WorkerContext | undefined;

  async onWorkerStart(ctx: WorkerContext, { model }: DeviceArgs): Promise<void> {
    this.context = ctx;
    await ctx.join('devices');
    await ctx.join(`${ctx.name} of ${model} at ${ctx.node}, ${ctx.fence.toFixed()}`);
    await ctx.leave('devices');
    ctx.signal.addEventListener('abort', () => ctx.signal.aborted);
  }

  @UseGuards(SwarmOnly)
  @MessagePattern('record')
  record(@Payload() value: number, @Ctx() ctx: SwarmContext): number {
    if (value < 0) ctx.worker.fail(new TypeError(`${ctx.pattern} of ${ctx.from}`));
    if (ctx.deadline !== undefined && ctx.deadline < Date.now()) this.context?.stop();
    return (this.total += value);
  }

  @MessagePattern('describe')
  describe(@Ctx() { worker }: SwarmContext): string {
    return worker.name;
  }

  @MessagePattern('convert')
  async convert(@Payload() reading: Reading): Promise<Reading> {
    return { value: reading.value * 2 };
  }

  @MessagePattern('maybe')
  maybe(@Payload() value?: number): number | undefined {
    return value;
  }

  @MessagePattern('stream')
  stream(): Observable<number> {
    return of(1, 2);
  }

  @MessagePattern('compare')
  compare(other: WorkerRef<Device>): Promise<number> {
    return other.call('record', 0);
  }

  @EventPattern<string>('reset')
  reset(): void {
    this.total = 0;
  }

  @OnHandoff('begin')
  pack(): HandoffDecision<number> {
    if (this.total < 0) return restart();
    return this.total > 0 ? resume(this.total) : ignore();
  }

  @OnHandoff('end')
  @OnHandoff('conflict')
  unpack(total: number): void {
    this.total = total;
  }

  @OnHandoff('die')
  close(reason: DieReason): void {
    const ended: DieReason[] = [
      DieReason.stopped,
      DieReason.unregistered,
      DieReason.conflict,
      DieReason.failed,
    ];
    const goesOn: DieReason[] = [DieReason.moved, DieReason.drained, DieReason['no-quorum']];
    const names: DieReason[] = [
      'moved',
      'stopped',
      'unregistered',
      'conflict',
      'no-quorum',
      'drained',
      'failed',
    ];
    if (ended.includes(reason) || !goesOn.includes(reason) || !names.includes(reason)) this.total = 0;
  }
}

@SwarmWorker({ strategy: staticQuorumRing({ size: 2 }) })
export class Ledger {
  @MessagePattern('ping')
  ping(): 'pong' {
    return 'pong';
  }

  @OnHandoff('begin')
  async pack(): Promise<HandoffDecision<{ readonly entries: readonly string[] }>> {
    return resume({ entries: [] });
  }
}

@SwarmWorker()
export class Lamp implements OnWorkerStart<number | undefined> {
  onWorkerStart(_ctx: WorkerContext, _watts?: number): void {}
}
