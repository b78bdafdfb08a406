// Validates a request to subscribe, and finds the topic that it's for.
import { SwarmConfigurationError, UnknownPatternError } from '../../../common/errors/index.js';
import type { StreamRequest } from '../../../protocol/stream-request.js';
import type { HostedType } from '../handlers/hosted-type.js';
import type { Message } from '../mailbox/message.js';
import type { HandlerEntry } from '../api/worker-definition.interface.js';
import { encodeItem } from './item-codec.js';
import type { Topic } from './topic.js';
import type { Topics } from './topics.js';
import { audienceOf } from '../../../protocol/audience.js';

/** The handler for feeds that have no snapshot handler. Browsers drop SSE messages without data, so it returns `{}`. */
const EMPTY_SNAPSHOT: HandlerEntry = { accepts: 'message', isReadOnly: true, invoke: () => ({}) };

/**
 * Returns the snapshot handler, and a function that opens the topic.
 *
 * @throws UnknownPatternError, SwarmConfigurationError, PayloadTooLargeError
 */
export function resolveSubscription(
  { definition, parts }: HostedType,
  { pattern, body, envelope }: Message,
  { mode, feed: property, hasHandler }: StreamRequest,
): { readonly handler: HandlerEntry; topicIn(topics: Topics): Topic } {
  const { type, feeds } = definition;
  const feed = feeds?.get(property);
  if (mode === 'feed' && !feed) {
    const known = feeds?.size ? `its feeds are ${[...feeds.keys()].join(', ')}` : 'it has no feeds';
    throw new UnknownPatternError(type, property, `${known}; decorate a Subject with @SwarmFeed()`);
  }
  const handler = hasHandler ? definition.handler(pattern) : EMPTY_SNAPSHOT;
  if (handler?.accepts !== 'message')
    throw new UnknownPatternError(type, pattern, 'decorate a method with @ReadOnly() and @MessagePattern()');
  if (!handler.isReadOnly) {
    const use = mode === 'live' ? 'live()' : "a feed's snapshot";
    throw new SwarmConfigurationError(
      [`${type}: ${use} needs a read-only handler; add @ReadOnly() to "${pattern}"`],
      "can't subscribe",
    );
  }
  const audience = audienceOf(envelope);
  if (mode === 'feed' && feed) return { handler, topicIn: (topics) => topics.feed(property, feed, audience) };
  // A copy, because the topic outlives the receive buffer.
  const data = new Uint8Array('bytes' in body ? body.bytes : encodeItem(parts, body.value, 'data'));
  return { handler, topicIn: (topics) => topics.queries.topicOf({ handler, pattern, data, audience }) };
}
