import { Body, Controller, Get, type MessageEvent, Param, ParseBoolPipe, Post, Sse } from '@nestjs/common';
import { SwarmRegistry } from 'nestjs-swarm';
import { map, merge, type Observable } from 'rxjs';
import { ConversationListWorker, type Summary } from './conversation-list.worker.js';
import { type ConversationStatus, ConversationWorker } from './conversation.worker.js';
import { MatchPipe } from './match.pipe.js';

const ID = new MatchPipe(/^[\w-]{1,64}$/, '1 to 64 letters, digits, or dashes');
const TEXT = new MatchPipe(/^(?=\s*\S).{1,4000}$/s, '1 to 4,000 characters');

/** Serves every conversation, whichever node hosts it. */
@Controller('users/:user/conversations')
export class ConversationsController {
  constructor(private readonly swarm: SwarmRegistry) {}

  @Get()
  newest(@Param('user', ID) user: string): Promise<Summary[]> {
    return this.list(user).call('newest');
  }

  @Get(':id')
  status(@Param('user', ID) user: string, @Param('id', ID) id: string): Promise<ConversationStatus> {
    return this.conversation(user, id).call('status');
  }

  /** Responds once the question is saved, or with 409 if an answer is in progress. */
  @Post(':id/messages')
  ask(
    @Param('user', ID) user: string,
    @Param('id', ID) id: string,
    @Body('text', TEXT) text: string,
  ): Promise<void> {
    return this.conversation(user, id).call('ask', { user, id, text });
  }

  @Post(':id/stop')
  stop(@Param('user', ID) user: string, @Param('id', ID) id: string): Promise<void> {
    return this.conversation(user, id).call('stop');
  }

  /** Responds with 409 if the call is unknown or already decided. */
  @Post(':id/calls/:call')
  decide(
    @Param('user', ID) user: string,
    @Param('id', ID) id: string,
    @Param('call', ID) callId: string,
    @Body('isApproved', ParseBoolPipe) isApproved: boolean,
  ): Promise<void> {
    return this.conversation(user, id).call('decide', { callId, isApproved });
  }

  /** The subscriptions share one response, because a browser opens only six HTTP/1.1 connections per host. */
  @Sse(':id/events')
  events(@Param('user', ID) user: string, @Param('id', ID) id: string): Observable<MessageEvent> {
    const conversation = this.conversation(user, id);
    const newest = this.list(user).live('newest');
    return merge(
      conversation.feed('changes', { snapshot: 'transcript' }),
      conversation.live('status').pipe(map((data) => ({ type: 'status', data }))),
      newest.pipe(map((data) => ({ type: 'list', data }))),
    );
  }

  private conversation(user: string, id: string) {
    return this.swarm.ref(`conversation:${user}:${id}`, ConversationWorker);
  }

  private list(user: string) {
    return this.swarm.ref(`conversations:${user}`, ConversationListWorker);
  }
}
