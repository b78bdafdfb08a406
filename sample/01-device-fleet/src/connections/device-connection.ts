import { EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { OnHandoff } from 'nestjs-swarm';
import type { WebSocket } from 'ws';

/** The group of all connected devices. */
export const CONNECTED = 'connected';

/** A device's socket. Unlike the device's worker, it can't move, so it's registered as a local object. */
export class DeviceConnection {
  hasLostName = false;
  private commands = 0;

  constructor(private readonly socket: WebSocket) {}

  @EventPattern()
  command(@Payload() action: string): void {
    this.socket.send(JSON.stringify({ event: 'command', data: action }));
    this.commands += 1;
  }

  /** Returns the number of commands that were sent over this socket. */
  @MessagePattern()
  sent(): number {
    return this.commands;
  }

  /** Runs if the device has reconnected, or if this process is shutting down. */
  @OnHandoff('die')
  close(): void {
    this.hasLostName = true;
    this.socket.terminate();
  }
}
