import { MessagePattern, Payload } from '@nestjs/microservices';
import { SwarmState, SwarmWorker } from 'nestjs-swarm';

/** The reply to a `state` call. */
export interface CounterState {
  readonly total: number;
  /** The number of `add` calls. */
  readonly additions: number;
}

/** An in-memory counter. The swarm runs one instance per registered name. */
@SwarmWorker()
export class CounterWorker {
  /** State fields move with the counter to another node. */
  @SwarmState() private total = 0;
  @SwarmState() private additions = 0;

  /** Returns the new total. A worker handles one message at a time, so it needs no lock. */
  @MessagePattern()
  add(@Payload() value: number): number {
    this.additions += 1;
    return (this.total += value);
  }

  @MessagePattern()
  state(): CounterState {
    const { total, additions } = this;
    return { total, additions };
  }
}
