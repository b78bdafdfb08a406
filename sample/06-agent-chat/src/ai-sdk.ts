// Connects a task to version 6 or 7 of the AI SDK. Copy this file as it is: it knows nothing about the application.
//
// An answer is an output of the chunks that `useChat` reads. It has one round for each model call and its tools.
import { convertToModelMessages, generateId, isToolUIPart, readUIMessageStream, streamText } from 'ai';
import { InvalidToolInputError, NoSuchToolError } from 'ai';
import type { LanguageModel, ToolSet, UIMessage, UIMessageChunk } from 'ai';
import type { StepContext, TaskOutput } from 'nestjs-swarm';

export type Ending = 'done' | 'stopped' | 'failed';
export type Message = UIMessage<{ ending: Ending }>;
export type Chunk = UIMessageChunk;

export interface ToolCall {
  readonly toolCallId: string;
  readonly toolName: string;
  readonly input: unknown;
  /** Unique, unlike the `toolCallId` of some models. */
  readonly approvalId: string;
}

/** The chunks that a conversation writes itself. */
export const chunks = {
  start: (): Chunk => ({ type: 'start', messageId: generateId() }),
  approval: ({ toolCallId, approvalId }: ToolCall): Chunk => ({
    type: 'tool-approval-request',
    toolCallId,
    approvalId,
  }),
  /** Version 6 has no chunk for an approval, so this puts the call back into its running state. */
  approved: ({ toolCallId, toolName, input }: ToolCall): Chunk => ({
    type: 'tool-input-available',
    toolCallId,
    toolName,
    input,
  }),
  denied: ({ toolCallId }: ToolCall): Chunk => ({ type: 'tool-output-denied', toolCallId }),
  result: ({ toolCallId }: ToolCall, output: unknown): Chunk => ({
    type: 'tool-output-available',
    toolCallId,
    // The SDK rejects a history with anything but JSON, such as a row's Date.
    output: JSON.parse(
      JSON.stringify(output, (_, value) => (typeof value === 'bigint' ? `${value}` : value)) ?? 'null',
    ),
  }),
  /** Has no details, because the browser gets it too. */
  failed: ({ toolCallId }: ToolCall): Chunk => ({
    type: 'tool-output-error',
    toolCallId,
    errorText: 'The tool failed.',
  }),
  endRound: (): Chunk => ({ type: 'finish-step' }),
  finish: (ending: Ending): Chunk => ({ type: 'finish', messageMetadata: { ending } }),
};

/** Tells readers that the current round starts over. */
const RETRY = { type: 'data-retry', data: null } as const;

/** How many invalid rounds in a row make a step give up. */
const MAX_INVALID_ROUNDS = 3;

/** A failure that the same request would run into again. */
class UnusableAnswerError extends Error {}

export function userMessage(text: string): Message {
  return { id: generateId(), role: 'user', parts: [{ type: 'text', text }] };
}

/** True if the answer has asked for this approval. */
export function hasAsked(answer: Chunk[], approvalId: string): boolean {
  return answer.some((chunk) => chunk.type === 'tool-approval-request' && chunk.approvalId === approvalId);
}

/** Removes what interrupted model calls have written. */
export function withoutRetries(message: Message): Message {
  const parts: Message['parts'] = [];
  for (const part of message.parts) {
    if (part.type === RETRY.type) parts.length = parts.findLastIndex(({ type }) => type === 'step-start') + 1;
    else parts.push(part);
  }
  return { ...message, parts };
}

/** Returns the message that an answer's chunks make up, or none if there are no chunks. */
export async function messagesOf(answer: Chunk[]): Promise<Message[]> {
  const stream = new ReadableStream<Chunk>({
    start(controller) {
      for (const chunk of answer) controller.enqueue(chunk);
      controller.close();
    },
  });
  let message: Message | undefined;
  for await (message of readUIMessageStream<Message>({ stream }));
  return message ? [withoutRetries(message)] : [];
}

/** The `retry` option for a step that calls a model. It honors `Retry-After`, and gives up on a rejected request. */
export function retryModel(error: unknown): number | boolean {
  if (error instanceof UnusableAnswerError) return false;
  const { statusCode: status = 500, responseHeaders: headers = {} } = Object(error) as {
    statusCode?: number;
    responseHeaders?: Record<string, string | undefined>;
  };
  if (status >= 400 && status < 500 && ![408, 409, 429].includes(status)) return false;
  const { 'retry-after-ms': ms, 'retry-after': after } = headers;
  return Number(ms) || Number(after) * 1000 || Date.parse(after ?? '') - Date.now() || true;
}

/**
 * Streams the model's next round into `answer`, and returns the tool calls that the task must run. It throws unless the
 * model has finished. The model is told about an invalid tool call, which is never returned.
 *
 * @param history returns the messages before the answer
 */
export async function callModel(
  step: StepContext,
  { model, tools, system }: { model: LanguageModel; tools: ToolSet; system?: string },
  answer: TaskOutput<Chunk>,
  history: () => Message[],
): Promise<ToolCall[]> {
  const [earlier, written] = await step.withState((): [Message[], Chunk[]] => [history(), answer.read()]);
  // Anything after the last complete round is from an interrupted attempt of this step.
  const known = written.slice(0, written.findLastIndex(({ type }) => type === 'finish-step') + 1);
  // The task retries and logs failures, so the SDK does neither.
  const options = { abortSignal: step.signal, maxRetries: 0, onError: () => undefined };
  let calls: ToolCall[] = [];

  async function* rounds(): AsyncGenerator<Chunk> {
    for (let round = 0; round < MAX_INVALID_ROUNDS; round++) {
      const all = [...earlier.map(withoutUnfinishedItems), ...(await messagesOf(known))];
      // A stopped answer can have tool calls without results, which providers reject.
      const messages = await convertToModelMessages(all, { tools, ignoreIncompleteToolCalls: true });
      const result = streamText({ model, tools, system, messages, ...options });
      for await (const chunk of chunksOf(result, step.signal)) {
        known.push(chunk);
        yield chunk;
      }
      const asked = (await result.toolCalls).filter(({ providerExecuted }) => !providerExecuted);
      calls = asked
        .filter(({ invalid }) => !invalid)
        .map(({ toolCallId, toolName, input }) => ({
          toolCallId,
          toolName,
          input,
          approvalId: generateId(),
        }));
      if (calls.length > 0 || asked.length === 0) return;
      // The task has nothing to run, so the model corrects its calls right away.
      known.push(chunks.endRound());
      yield chunks.endRound();
    }
    throw new UnusableAnswerError('The model keeps making invalid tool calls');
  }
  await answer.pipe(step, rounds(), { onRetry: RETRY });
  return calls;
}

/** Yields the chunks of one model call, and throws unless they're complete. */
async function* chunksOf(
  result: ReturnType<typeof streamText<ToolSet>>,
  signal: AbortSignal,
): AsyncGenerator<Chunk> {
  let failure: unknown;
  const onError = (error: unknown): string => {
    if (InvalidToolInputError.isInstance(error) || NoSuchToolError.isInstance(error)) return error.message;
    // The SDK repeats an invalid call's message as its result.
    if (typeof error === 'string') return error;
    failure ??= error;
    return 'The call failed.';
  };
  for await (const chunk of result.toUIMessageStream({ sendStart: false, sendFinish: false, onError })) {
    signal.throwIfAborted(); // An aborted stream ends normally, which would look like a complete round.
    if (chunk.type === 'error') throw failure ?? new Error(chunk.errorText);
    // Providers reject a history whose arguments aren't an object.
    if (chunk.type === 'tool-input-error' && typeof chunk.input === 'string') yield { ...chunk, input: {} };
    else if (chunk.type !== 'finish-step') yield chunk; // The round ends only once its tools have run.
  }
  const [reason, rawReason] = await Promise.all([result.finishReason, result.rawFinishReason]);
  if (reason === 'length' || reason === 'content-filter')
    throw new UnusableAnswerError(`The provider cut the answer short (${reason})`);
  // A connection that closes early, for example at a proxy, is no error to the SDK, and each version has its own name for it.
  if (reason !== 'stop' && reason !== 'tool-calls')
    throw new Error(`The model's stream ended before its answer was complete (${rawReason ?? reason})`);
}

/** Keeps only the text and the tool calls of a round that was cut off, because a provider rejects references to its items. */
function withoutUnfinishedItems(message: Message): Message {
  if ((message.metadata?.ending ?? 'done') === 'done') return message;
  const start = message.parts.findLastIndex(({ type }) => type === 'step-start') + 1;
  const last = message.parts.slice(start).flatMap((part): Message['parts'] => {
    if (part.type === 'text' && part.text.trim()) return [{ type: 'text', text: part.text }];
    if (!isToolUIPart(part) || part.providerExecuted) return [];
    return [Object.assign({}, part, { callProviderMetadata: undefined, resultProviderMetadata: undefined })];
  });
  return { ...message, parts: [...message.parts.slice(0, start), ...last] };
}
