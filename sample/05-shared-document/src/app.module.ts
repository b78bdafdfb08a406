import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { ClusterController } from './cluster.controller.js';
import { DocumentsModule } from './documents/documents.module.js';

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: 'shared-document', node: { name: process.env['NODE_NAME'] } }),
    DocumentsModule,
  ],
  controllers: [ClusterController],
})
export class AppModule {}
