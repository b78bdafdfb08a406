// Workers that only listen to a connection, and a singleton that lists and wakes them.
import { createConnection, type Socket } from 'node:net';
import { Injectable, Logger } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import {
  OnHandoff,
  SwarmRegistry,
  SwarmSingleton,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
  WorkerNotFoundError,
} from 'nestjs-swarm';

@SwarmWorker()
export class Sensor {
  @SwarmState() private bytesReceived = 0; // A worker without state fields has no row, so it would be forgotten.
  private socket?: Socket;

  onWorkerStart(worker: WorkerContext, address: { host: string; port: number }) {
    this.socket = createConnection(address)
      .on('data', (data) => (this.bytesReceived += data.length))
      .on('error', (error) => Logger.warn(error.message, worker.name));
  }

  @OnHandoff('die')
  disconnect() {
    this.socket?.destroy();
  }

  @MessagePattern('ping')
  ping() {
    return this.bytesReceived;
  }
}

@Injectable()
export class SensorWaker {
  constructor(private readonly swarm: SwarmRegistry) {}

  @SwarmSingleton({ name: 'wake-sensors' })
  async wakeAll(signal: AbortSignal) {
    const failures: unknown[] = [];
    let cursor: string | undefined;
    do {
      const page = await this.swarm.list(Sensor, { cursor });
      const sleeping = page.items.filter((item) => item.sleeping);
      const pings = sleeping.map(({ name }) => this.swarm.existing(name, Sensor).call('ping'));
      for (const ping of await Promise.allSettled(pings))
        if (ping.status === 'rejected' && !(ping.reason instanceof WorkerNotFoundError))
          failures.push(ping.reason);
      cursor = page.cursor;
    } while (cursor !== undefined && !signal.aborted);
    if (failures.length > 0) throw new AggregateError(failures, `${failures.length} sensors failed to wake`);
  }
}
