import { randomUUID } from 'node:crypto';
import { Injectable, Logger } from '@nestjs/common';
import { type LanguageModel, type ModelMessage, streamText, tool } from 'ai';
import { z } from 'zod';
import type { Message, ToolCall, Transcript } from './message.js';
import { standInModel } from './stand-in-model.js';

/** A local stand-in, not a language model. To use a real one, change this line, for example to `'openai/gpt-5'`. */
const MODEL: LanguageModel = standInModel;

/** The tool has no `execute` function, because the conversation's task runs it after the user's approval. */
const TOOLS = {
  sendEmail: tool({
    description: 'Sends an email. The user is asked for approval first. Call it at most once per reply.',
    inputSchema: z.object({ to: z.email(), subject: z.string().max(200), body: z.string().max(10_000) }),
  }),
};
const CONTINUE =
  'You were interrupted. Continue your last message exactly where it ends, and repeat nothing.';

/** The model and its tool. This class knows nothing about the swarm. */
@Injectable()
export class Agent {
  readonly modelId = typeof MODEL === 'string' ? MODEL : MODEL.modelId;
  private readonly logger = new Logger(Agent.name);

  /** Yields the tokens of the next message, and then its tool call, if it has one. If there is a draft, continues it. */
  async *reply({ messages, draft }: Transcript, signal: AbortSignal): AsyncGenerator<string | ToolCall> {
    // Old messages are left out, and a prompt must not start in the middle of an exchange.
    const start = messages.findIndex(({ role }) => role === 'user');
    const prompt = messages.slice(start).flatMap(toModelMessage);
    if (draft) prompt.push({ role: 'assistant', content: draft }, { role: 'user', content: CONTINUE });

    // The task retries, so the SDK needn't.
    const { fullStream } = streamText({
      model: MODEL,
      prompt,
      tools: TOOLS,
      abortSignal: signal,
      maxRetries: 0,
    });
    let call: ToolCall | undefined;
    for await (const part of fullStream) {
      if (part.type === 'error') throw part.error;
      if (part.type === 'text-delta') yield part.text;
      if (part.type !== 'tool-call') continue;
      if (part.dynamic) throw new Error('The model made an invalid tool call', { cause: part.error });
      call ??= { id: randomUUID(), input: part.input }; // Not every model makes its IDs unique.
    }
    signal.throwIfAborted(); // An aborted stream ends normally, which would look like a complete reply.
    if (call) yield call;
  }

  /** A stand-in that only logs. Pass the key to your email provider, because a crash can repeat this call. */
  async sendEmail({ to }: ToolCall['input'], idempotencyKey: string): Promise<string> {
    this.logger.log(`Pretending to send an email to ${to}, with the key ${idempotencyKey}`);
    return `Sent to ${to}`;
  }
}

function toModelMessage(message: Message): ModelMessage[] {
  const { text } = message;
  const toolName = 'sendEmail';
  if (message.role === 'user') return [{ role: 'user', content: text }];
  if (message.role === 'tool') {
    const output = { type: 'text', value: text } as const;
    return [
      { role: 'tool', content: [{ type: 'tool-result', toolCallId: message.callId, toolName, output }] },
    ];
  }
  if (!message.call) return text ? [{ role: 'assistant', content: text }] : [];
  const call = {
    type: 'tool-call',
    toolCallId: message.call.id,
    toolName,
    input: message.call.input,
  } as const;
  return [{ role: 'assistant', content: [{ type: 'text', text }, call] }];
}
