// The followers of one `@SwarmOutput()` property. It's a feed of the output's batches, whose snapshot is all of them.
// No handler is involved, so no guard, interceptor, or meter sees it.
import type { SwarmError } from '../../../common/errors/index.js';
import type { OutputLog } from '../collections/output-log.js';
import type { Channel } from '../handlers/channel.interface.js';
import { FeedTopic } from './feed-topic.js';
import { encodeItem } from './item-codec.js';
import type { ReadParts } from './read-only-run.js';

export class OutputTopic extends FeedTopic {
  private requests: Array<readonly [Channel, snapshot: number]> = [];

  constructor(
    parts: ReadParts,
    closed: () => void,
    property: string,
    private readonly log: OutputLog,
  ) {
    super(parts, closed, property, false);
  }

  /** Adds a request for the next call of `sendSnapshots`. */
  requestSnapshot(channel: Channel, snapshot: number): void {
    this.add(channel);
    this.requests.push([channel, snapshot]);
  }

  /** Call it only if the output has no writes of an unfinished handler, because a follower can't take items back. */
  sendSnapshots(): void {
    const { position, log, parts } = this;
    const requests = this.requests.splice(0);
    if (requests.length === 0) return undefined;
    let body: Uint8Array;
    try {
      body = encodeItem(parts.owner.hosted.parts, log.batches, log.table.place);
    } catch (error) {
      return this.fail(error as SwarmError);
    }
    return this.release({
      send() {
        for (const [channel, snapshot] of requests) channel.send([snapshot, position, body]);
      },
      fail: () => this.dropped(),
    });
  }

  override stateSettled(): void {
    super.stateSettled();
    this.sendSnapshots();
  }

  override channelClosed(channel: Channel): void {
    this.requests = this.requests.filter(([waiting]) => waiting !== channel);
    super.channelClosed(channel);
  }
}
