import { Module } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { ClusterController } from './cluster.controller.js';
import { ConversationsModule } from './conversations/conversations.module.js';

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: 'agent-chat', node: { name: process.env['NODE_NAME'] } }),
    ConversationsModule,
  ],
  controllers: [ClusterController],
})
export class AppModule {}
