import { setTimeout as sleep } from 'node:timers/promises';
import { Injectable, Logger } from '@nestjs/common';
import { type LanguageModel, tool } from 'ai';
import type { StepContext } from 'nestjs-swarm';
import { z } from 'zod';
import type { ToolCall } from '../ai-sdk.js';
import { standInModel } from './stand-in-model.js';

const Place = z.object({ city: z.string().max(100) });
const Email = z.object({ to: z.email(), subject: z.string().max(200), body: z.string().max(10_000) });

/** The application's model and tools. */
@Injectable()
export class Agent {
  /** A local stand-in, not a language model. To use a real one, change this line, for example to `'openai/gpt-5'`. */
  readonly model: LanguageModel = standInModel;
  readonly system = 'You are a concise assistant.';
  /** The tools have no `execute` function, because the conversation runs each call as a step. */
  readonly tools = {
    getWeather: tool({ description: "Returns a city's weather.", inputSchema: Place }),
    sendEmail: tool({ description: 'Sends an email, if the user approves it.', inputSchema: Email }),
  };
  private readonly logger = new Logger(Agent.name);

  needsApproval({ toolName }: ToolCall): boolean {
    return toolName === 'sendEmail';
  }

  /** Both tools are stand-ins. Pass the key to a real service, because a crash can repeat this call. */
  async run({ toolName, input }: ToolCall, { idempotencyKey, signal }: StepContext): Promise<string> {
    await sleep(800, undefined, { signal });
    if (toolName === 'getWeather') return `Sunny in ${Place.parse(input).city}`;
    const { to } = Email.parse(input);
    this.logger.log(`Pretending to send an email to ${to}, with the key ${idempotencyKey}`);
    return `Sent to ${to}`;
  }
}
