import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  OnHandoff,
  type OnWorkerStart,
  SwarmContext,
  SwarmState,
  SwarmWorker,
  WorkerContext,
} from 'nestjs-swarm';
import { ReadingsService } from '../readings/readings.service.js';

/** A device's start arguments. Every node stores them, so that it can restart the device after a crash. */
export interface DeviceArgs {
  readonly model: string;
}

/** The reply to a `state` call. */
export interface DeviceState extends DeviceArgs {
  readonly id: string;
  readonly total: number;
  readonly readings: number;
  readonly node: string;
  readonly fence: number;
}

/**
 * Represents one device. The swarm runs one instance per registered ID, and replicates its state fields so
 * that they survive a node crash. A call that the crash interrupts is retried, and changes the state once.
 */
@SwarmWorker({ retryCalls: true })
export class DeviceWorker implements OnWorkerStart<DeviceArgs> {
  private id = '';
  private model = '';
  @SwarmState() private total = 0;
  @SwarmState() private readings = 0;

  constructor(private readonly store: ReadingsService) {}

  onWorkerStart({ name }: WorkerContext, { model }: DeviceArgs): void {
    this.id = name;
    this.model = model;
    this.store.open(name);
  }

  /**
   * Adds a reading and returns the new total. The reply is sent once another node has the change. A worker
   * handles one message at a time, so it needs no lock.
   */
  @MessagePattern()
  record(@Payload() value: number): number {
    this.store.save(this.id, value);
    this.readings += 1;
    return (this.total += value);
  }

  @MessagePattern()
  state(@Ctx() ctx: SwarmContext): DeviceState {
    const { id, model, total, readings } = this;
    return { id, model, total, readings, node: ctx.worker.node, fence: ctx.worker.fence };
  }

  @OnHandoff('die')
  close(): void {
    this.store.close(this.id);
  }
}
