// Runs the handler of a message that the mailbox has dispatched, and passes its outcome on to be saved and sent.
import { type SwarmError, UnknownPatternError } from '../../common/errors/index.js';
import { PRESENCE } from '../../protocol/presence.js';
import { streamRequestOf } from '../../protocol/stream-request.js';
import type { ActivationInternals } from './activation-internals.interface.js';
import { isThenable } from '../../common/runtime/thenables.js';
import type { HandlerEntry } from './api/worker-definition.interface.js';
import { CallScope } from './handlers/call-scope.js';
import { MessageContext } from './handlers/message-context.js';
import { lostChangesError } from './handlers/lost-changes.js';
import type { Body, Message, RunHandler } from './mailbox/message.js';
import { END_OF_ITEMS } from './readers/outgoing-stream.js';
import { attemptRefusal } from './deduplication/attempt-refusal.js';
import { applyAction, TASK_ABORT, TASK_ACTION, type TaskAction } from './tasks/task-actions.js';
import { audienceOf } from '../../protocol/audience.js';
import { encodeItem } from './readers/item-codec.js';
import { RolledBackHandler } from './state/rolled-back-handler.js';
import { NotHandledError } from './api/not-handled.error.js';

/** Implements `MailboxOwner.handle`. */
export function handleMessage(
  activation: ActivationInternals,
  message: Message,
  now: number,
): Promise<void> | void {
  const relays = activation.fields?.relays;
  const relayed = relays ? relays.handle(message, runnerOf(activation, now)) : false;
  if (relayed !== false) return relayed;
  if (message.turn) return message.turn.runTurn(runnerOf(activation, now));
  const { definition } = activation.hosted;
  const handler = definition.handler(message.pattern) ?? builtInHandler(activation, message.pattern);
  if (!activation.instance || !handler || (message.kind === 'call' && handler.accepts === 'event')) {
    const hint = handler
      ? "it's an event handler, which can't reply to a call; use cast() instead"
      : undefined;
    return message.reply(new UnknownPatternError(definition.type, message.pattern, hint), undefined);
  }
  if (message.attempt) {
    const refusal = attemptRefusal(activation, message.attempt);
    if (refusal) return message.reply(refusal);
    activation.ensureFields().keepRecords();
  }
  const request = streamRequestOf(message.envelope);
  const toRun = request ? activation.ensureReaders().openStream(message, request.channel) : message;
  return toRun && runHandler(activation, activation.instance, handler, toRun, now);
}

function runnerOf(activation: ActivationInternals, now: number): RunHandler {
  return (handler, message) => runHandler(activation, activation.instance!, handler, message, now);
}

function builtInHandler({ fields, hosted }: ActivationInternals, pattern: string): HandlerEntry | undefined {
  if (pattern !== TASK_ACTION && pattern !== TASK_ABORT) return undefined;
  return {
    accepts: 'message',
    invoke(_, action) {
      return (
        fields !== undefined &&
        applyAction(fields, action as TaskAction, hosted.parts.clockBounds.read().earliest)
      );
    },
  };
}

function runHandler(
  activation: ActivationInternals,
  instance: object,
  handler: HandlerEntry,
  message: Message,
  now: number,
): Promise<void> | void {
  const { definition, parts, isSynchronous } = activation.hosted;
  const { body, chain, stream } = message;
  const scope = new CallScope(chain, activation);
  const context = new MessageContext(message, activation);
  const wasSynchronous = isSynchronous.get(message.pattern);
  stream?.handlerStarts(scope);
  let { invoke } = handler;
  if (definition.concurrency === 1) {
    if (handler.rollsBack === true) activation.ensureFields();
    else if (handler.rollsBack && !activation.fields) activation.statelessHandler = [message, handler, scope];
    if (!wasSynchronous || stream) activation.durable?.captureIfDue();
    invoke = activation.fields?.handlerStarts(message, handler, scope) ?? invoke;
    activation.enterHandler();
  }
  if (activation.fields?.rollbacks) scope.rollbacks = activation.fields.rollbacks;
  let result: unknown;
  try {
    // One of the captures above has failed, and this handler's changes could go to the objects that it has discarded.
    if (activation.fields?.awaitsRestart)
      throw new NotHandledError(parts.services.node, `"${activation.name}" is restarting after a rollback`);
    parts.observer?.dispatching(activation.name, definition.type, activation.fence, now);
    const payload = 'bytes' in body ? parts.codec.decode(body.bytes, body.isOwn) : body.value;
    result = context.run(scope, invoke, instance, payload);
    if (isThenable(result)) {
      if (wasSynchronous !== false) isSynchronous.set(message.pattern, false);
      return Promise.resolve(result).then(
        (value) => {
          const lost = lostChangesError(activation, scope);
          return endHandler(activation, message, scope, context, now, lost && context.failure(lost), value);
        },
        (error: unknown) =>
          endHandler(activation, message, scope, context, now, context.failure(error), undefined),
      );
    }
  } catch (error) {
    return endHandler(activation, message, scope, context, now, context.failure(error), undefined);
  }
  if (wasSynchronous === undefined) isSynchronous.set(message.pattern, true);
  return endHandler(activation, message, scope, context, now, undefined, result);
}

/**
 * Closes a handler's scope and replies, after saving any state changes. If an interceptor may have replied early,
 * returns a promise that resolves when the method finishes.
 */
function endHandler(
  activation: ActivationInternals,
  message: Message,
  scope: CallScope,
  context: MessageContext,
  startedAt: number,
  failure: SwarmError | undefined,
  value: unknown,
): Promise<void> | undefined {
  scope.end();
  context.finish();
  activation.hosted.parts.observer?.handlerEnded?.(
    activation.hosted.definition.type,
    message,
    startedAt,
    failure,
  );
  const isFinished = !context.unsettledCalls;
  if (isFinished) methodEnded(activation, message, scope, context);
  // A cast's error has been logged. Replying with it would report the cast as dropped.
  let error = message.kind === 'call' ? failure : undefined;
  let answer: Body | undefined = failure || value === END_OF_ITEMS ? undefined : { value };
  const audience = message.envelope && audienceOf(message.envelope);
  // Hidden fields are left out before the reply is recorded, so a repeat doesn't have them either.
  if (audience && answer && message.kind === 'call') {
    try {
      answer = { bytes: encodeItem(activation.hosted.parts, value, 'answer', audience) };
    } catch (problem) {
      [error, answer] = [problem as SwarmError, undefined];
    }
  }
  if (activation.fields) activation.fields.handlerEnded(message, error, answer);
  else activation.reply(message, error, answer);
  if (isFinished) {
    activation.readers?.stateSettled();
    return context.running;
  }
  return context.running?.then(() => {
    methodEnded(activation, message, scope, context);
    activation.fields?.saveSoon();
    activation.readers?.stateSettled();
  });
}

function methodEnded(
  activation: ActivationInternals,
  message: Message,
  scope: CallScope,
  context: MessageContext,
): void {
  activation.leaveHandler();
  if (activation.statelessHandler) {
    activation.statelessHandler = undefined;
    // There is nothing to undo yet, but another branch could still set a reminder.
    if (!activation.fields && context.thrown !== undefined)
      scope.rollback = new RolledBackHandler(activation, `the handler "${message.pattern}" threw`);
  }
  activation.fields?.methodEnded(message, scope, context.isCutOff === true, context.thrown);
}

/** True for a message to a read-only handler, a request to subscribe, and the changes of members. */
export function isRead(
  activation: ActivationInternals,
  { kind, pattern, envelope, attempt }: Message,
): boolean {
  // Recording a key is a write.
  if (attempt?.key !== undefined) return false;
  const handler = activation.hosted.definition.handler(pattern);
  if (handler?.isReadOnly && (kind === 'cast' || handler.accepts === 'message')) return true;
  if (pattern === PRESENCE) return true;
  return envelope !== undefined && (streamRequestOf(envelope)?.mode ?? 'items') !== 'items';
}
