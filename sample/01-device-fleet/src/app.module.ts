import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { SwarmDashboardModule } from 'nestjs-swarm/dashboard';
import { ConnectionsModule } from './connections/connections.module.js';
import { DevicesModule } from './devices/devices.module.js';
import { LocalGuard } from './ops/local.guard.js';

@Module({
  imports: [
    // All options are optional: processes on one machine discover each other by default.
    SwarmModule.forRoot({
      cluster: 'device-fleet',
      node: { name: process.env['NODE_NAME'] }, // The demo sets it to get readable node names.
      callTimeoutMs: 30_000, // Retries must fit into the timeout, even if the failover is slow.
    }),
    SwarmDashboardModule.forRoot({ path: 'ops', guards: [LocalGuard], actions: true }),
    DevicesModule,
    ConnectionsModule,
  ],
})
export class AppModule {}
