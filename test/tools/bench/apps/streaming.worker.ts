import { MessagePattern, Payload } from '@nestjs/microservices';
import { ReadOnly, SwarmFeed, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { type Observable, Subject } from 'rxjs';
import { itemAt, itemsOf } from './items.js';

/** The worker for streams and feeds. Its state is replicated, so each event waits for a save. */
@SwarmWorker({ durability: 'backup' })
export class StreamingWorker {
  @SwarmState() private published = 0;
  @SwarmFeed() readonly events = new Subject<string>();

  @MessagePattern('publish')
  publish(@Payload() event: string): void {
    this.published++;
    this.events.next(event);
  }

  @ReadOnly()
  @MessagePattern('observable')
  observable(@Payload() count: number): Observable<string> {
    return itemsOf(count);
  }

  @ReadOnly()
  @MessagePattern('generator')
  async *generator(@Payload() count: number): AsyncGenerator<string> {
    for (let index = 0; index < count; index++) yield itemAt(index);
  }
}
