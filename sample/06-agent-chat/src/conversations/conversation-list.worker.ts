import { MessagePattern, Payload } from '@nestjs/microservices';
import { ReadOnly, SwarmMap, SwarmState, SwarmWorker } from 'nestjs-swarm';

export interface Summary {
  readonly id: string;
  readonly title: string;
  /** When the user last asked something, in milliseconds since the Unix epoch. */
  readonly askedAt: number;
}

/** One user's conversations. */
@SwarmWorker({ type: 'conversation-list', retryCalls: true })
export class ConversationListWorker {
  @SwarmState() private readonly summaries = new SwarmMap<string, Summary>();

  /** Summaries can arrive twice or out of order, so the newest one wins. */
  @MessagePattern('put')
  put(@Payload() summary: Summary): void {
    const known = this.summaries.get(summary.id);
    if (!known || known.askedAt < summary.askedAt) this.summaries.set(summary.id, summary);
  }

  @ReadOnly()
  @MessagePattern('newest')
  newest(): Summary[] {
    return [...this.summaries.values()].sort((a, b) => b.askedAt - a.askedAt).slice(0, 50);
  }
}
