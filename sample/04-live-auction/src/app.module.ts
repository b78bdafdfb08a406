import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { AuctionsModule } from './auctions/auctions.module.js';
import { ClusterController } from './cluster.controller.js';

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: 'live-auction', node: { name: process.env['NODE_NAME'] } }),
    AuctionsModule,
  ],
  controllers: [ClusterController],
})
export class AppModule {}
