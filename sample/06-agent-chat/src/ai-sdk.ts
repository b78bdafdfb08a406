// Connects a task to version 6 of the AI SDK. Copy this file as it is: it knows nothing about the application.
//
// An answer is an output of the chunks that `useChat` reads. It has one round for each model call and its tools.
import { convertToModelMessages, generateId, readUIMessageStream, streamText } from 'ai';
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
    output,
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

/**
 * Streams one model call into `answer`, and returns the tool calls that the task must run.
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
  const rounds = written.slice(0, written.findLastIndex(({ type }) => type === 'finish-step') + 1);
  // A stopped answer can have tool calls without results, which providers reject.
  const messages = await convertToModelMessages([...earlier, ...(await messagesOf(rounds))], {
    tools,
    ignoreIncompleteToolCalls: true,
  });
  // The task retries and logs failures, so the SDK does neither.
  const options = { abortSignal: step.signal, maxRetries: 0, onError: () => undefined };
  const result = streamText({ model, tools, system, messages, ...options });

  async function* round(): AsyncGenerator<Chunk> {
    for await (const chunk of result.toUIMessageStream({ sendStart: false, sendFinish: false, onError })) {
      step.signal.throwIfAborted(); // An aborted stream ends normally, which would look like a complete round.
      if (chunk.type !== 'finish-step') yield chunk; // The round ends only once its tools have run.
    }
  }
  await answer.pipe(step, round(), { onRetry: RETRY });
  return (await result.toolCalls)
    .filter(({ providerExecuted }) => !providerExecuted)
    .map(({ toolCallId, toolName, input }) => ({ toolCallId, toolName, input, approvalId: generateId() }));
}

/** Fails the attempt after a model error or an invalid tool call, instead of writing the error into the answer. */
function onError(error: unknown): never {
  throw error;
}
