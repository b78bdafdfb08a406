// Interrupts calls and outbox messages for the test kit. See `Interruptions`. An interrupted run leaves no reply, record, or
// mark, so the same message runs again as if it had never been dispatched.
import type { PayloadCodec } from '../../common/payload/payload.interface.js';
import type { DeliveryResult } from '../../protocol/relay-messages.js';
import type { ActivationInternals } from './activation-internals.interface.js';
import type { CallScope } from './handlers/call-scope.js';
import { INTERRUPTION, type Interruptions } from './handlers/interruptions.js';
import type { MessageContext } from './handlers/message-context.js';
import type { Body, Message } from './mailbox/message.js';

/** Called before a handler runs. If a crash could repeat it, sets `scope.repeatable`, and gives the message a spare payload. */
export function watchMessage(
  interruptions: Interruptions,
  activation: ActivationInternals,
  message: Message,
  scope: CallScope,
): void {
  const id = repeatableIdOf(activation, message);
  if (id === undefined) return;
  scope.repeatable = interruptions.handlerStarts(activation.name, message.pattern, id);
  message.body = copyOf(activation.hosted.parts.codec, message.body);
}

/** Called when the handler of a watched message has ended. Returns true if the message runs again instead of getting its reply. */
export function interruptMessage(
  activation: ActivationInternals,
  message: Message,
  scope: CallScope,
  context: MessageContext,
  hasFailed: boolean,
): boolean {
  const { mailbox, hosted } = activation;
  const fields = activation.fields!;
  const now = hosted.parts.runtime.now();
  const hasReturned = !hasFailed && context.thrown === undefined && !context.unsettledCalls;
  const isAwaited = !context.isCutOff && now < message.deadline;
  const isEnding = activation.isEnded || activation.isEnding || fields.relays?.ending.isCertain;
  const hasSucceeded = hasReturned && !fields.records?.isReplay && fields.isSerializable();
  if (!scope.repeatable!.end(hasSucceeded && isAwaited && !isEnding)) return false;

  activation.leaveHandler();
  fields.atomic = undefined;
  fields.closeCheckpoint()!.rollBack(INTERRUPTION);
  activation.readers?.stateSettled();
  if (message.deliveryId !== undefined) {
    // After this result, the sender delivers the message again immediately, and counts no failure.
    message.reply(undefined, { value: 'early' satisfies DeliveryResult });
    return true;
  }
  message.keyScope = undefined;
  message.since = now;
  if (mailbox.push(message)) mailbox.moveToFront(message);
  else message.reply(activation.reportOverload({ reason: 'node', limit: mailbox.size, waitMs: 0 }));
  return true;
}

/** Returns an ID if a crash could run this message's handler again, and that handler may change something. */
function repeatableIdOf({ fields, hosted }: ActivationInternals, message: Message): string | undefined {
  const { attempt, deliveryId, from, pattern } = message;
  const { definition } = hosted;
  const handler = definition.handler(pattern);
  if (!handler || handler.isReadOnly || !fields?.checkpoint) return undefined;
  // The inbox also has handlers of its own, which only reply.
  if (deliveryId !== undefined) return fields.relays?.inbox?.current && deliveryId;
  if (!attempt || (attempt.key === undefined && !definition.retryCalls)) return undefined;
  return `${from}\n${attempt.process}\n${attempt.sequence}`;
}

/** The first run may change its payload, or put it into the state. */
function copyOf(codec: PayloadCodec, body: Body): Body {
  if ('bytes' in body) return { bytes: new Uint8Array(body.bytes) };
  return { value: codec.copy(body.value, { root: 'data', instances: 'flatten', maxBytes: Infinity }) };
}
