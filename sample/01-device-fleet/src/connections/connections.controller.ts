import { Body, Controller, Get, Post } from '@nestjs/common';
import { SwarmGroups } from 'nestjs-swarm';
import { CONNECTED, DeviceConnection } from './device-connection.js';

@Controller('connections')
export class ConnectionsController {
  constructor(private readonly groups: SwarmGroups) {}

  @Get()
  count(): { count: number } {
    return { count: this.groups.members(CONNECTED).length };
  }

  /** Sends a command to every connected device, whichever process has its socket. */
  @Post('commands')
  command(@Body('action') action: string): { count: number } {
    return { count: this.groups.ref(CONNECTED, DeviceConnection).publish('command', action) };
  }

  /** Adds up the commands of all connections. One that fails to reply is left out. */
  @Get('commands')
  async sent(): Promise<{ connections: number; commands: number }> {
    const counts = await this.groups.ref(CONNECTED, DeviceConnection).multiCall('sent');
    return { connections: counts.length, commands: counts.reduce((sum, count) => sum + count, 0) };
  }
}
