// The nodes that have members or watchers of a worker. It's an immediate feed of the members' changes, and each of its
// channels is a session. No handler is involved, so no guard, interceptor, or meter sees it.
import type { SwarmError } from '../../../common/errors/index.js';
import type { MemberRow } from '../../../common/presence/member-list.js';
import type { StreamEnd } from '../../../protocol/frame.js';
import type { PresenceSnapshot } from '../../../protocol/presence.js';
import type { Channel } from '../handlers/channel.interface.js';
import { uniqueIdOf } from '../handlers/message-id.js';
import { FeedTopic } from './feed-topic.js';
import { encodeItem } from './item-codec.js';
import type { ReadParts } from './read-only-run.js';

export class PresenceTopic extends FeedTopic {
  private readonly sessions = new Map<Channel, string>();

  constructor(
    parts: ReadParts,
    closed: () => void,
    private readonly sessionEnded: (session: string) => void,
  ) {
    super(parts, closed, 'presence', true);
  }

  hasSession(session: string): boolean {
    return [...this.sessions.values()].includes(session);
  }

  /** Adds a channel, and sends it a snapshot. The rows may include changes that a later event repeats. */
  sendSnapshot(channel: Channel, snapshot: number, rows: readonly MemberRow[]): void {
    const { position, parts } = this;
    // During a network partition, two nodes can issue the same fencing token.
    const session =
      this.sessions.get(channel) ?? `${uniqueIdOf(parts.owner)} ${parts.owner.hosted.parts.services.node}`;
    this.sessions.set(channel, session);
    this.add(channel);
    let body: Uint8Array;
    try {
      body = encodeItem(parts.owner.hosted.parts, { session, rows } satisfies PresenceSnapshot, 'presence');
    } catch (error) {
      channel.end('failed', error as SwarmError);
      return this.channelClosed(channel);
    }
    return this.release({ send: () => channel.send([snapshot, position, body]), fail: () => this.dropped() });
  }

  override channelClosed(channel: Channel): void {
    this.endSession(channel);
    super.channelClosed(channel);
  }

  override end(end: StreamEnd, error?: SwarmError): void {
    for (const channel of this.sessions.keys()) this.endSession(channel);
    super.end(end, error);
  }

  private endSession(channel: Channel): void {
    const session = this.sessions.get(channel);
    this.sessions.delete(channel);
    if (session !== undefined) this.sessionEnded(session);
  }
}
