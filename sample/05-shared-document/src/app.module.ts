import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { SwarmGatewayModule } from 'nestjs-swarm/gateway';
import { ClusterController } from './cluster.controller.js';
import { DocumentWorker } from './document.worker.js';
import { DocumentsController } from './documents.controller.js';

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: 'shared-document', node: { name: process.env['NODE_NAME'] } }),
    SwarmGatewayModule.forRoot({
      secret: process.env['TICKET_SECRET']!,
      // A paste is one call.
      limits: { frameBytes: 1_048_576 },
    }),
  ],
  controllers: [ClusterController, DocumentsController],
  providers: [DocumentWorker],
})
export class AppModule {}
