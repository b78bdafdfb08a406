// `follow()` accepts only outputs, and knows their items.
import { Subject } from 'rxjs';
import { SwarmFeed, SwarmOutput, type SwarmStream, TaskOutput, type WorkerRef } from '../../../lib/index.js';

export class Chat {
  @SwarmOutput() readonly answer = new TaskOutput<string | null>();
  @SwarmFeed() readonly typing = new Subject<string>();
}

export function follow(chat: WorkerRef<Chat>, any: WorkerRef): unknown[] {
  const tokens: SwarmStream<string | null> = chat.follow('answer');
  // @ts-expect-error the items can be null
  const strings: SwarmStream<string> = chat.follow('answer');
  // @ts-expect-error it's a feed
  chat.follow('typing');
  // @ts-expect-error it's an output
  chat.feed('answer');
  return [tokens, strings, any.follow('anything')];
}
