import { Module } from '@nestjs/common';
import { Agent } from '../agent/agent.service.js';
import { ConversationListWorker } from './conversation-list.worker.js';
import { ConversationWorker } from './conversation.worker.js';
import { ConversationsController } from './conversations.controller.js';

@Module({
  controllers: [ConversationsController],
  providers: [ConversationWorker, ConversationListWorker, Agent],
})
export class ConversationsModule {}
