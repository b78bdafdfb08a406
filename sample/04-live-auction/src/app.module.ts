import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { SwarmGatewayModule } from 'nestjs-swarm/gateway';
import { AuctionsModule } from './auctions/auctions.module.js';
import { ClusterController } from './cluster.controller.js';

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: 'live-auction', node: { name: process.env['NODE_NAME'] } }),
    // Every node needs the same secret. The demo generates one.
    SwarmGatewayModule.forRoot({ secret: process.env['TICKET_SECRET']! }),
    AuctionsModule,
  ],
  controllers: [ClusterController],
})
export class AppModule {}
