// A stand-in for a language model. It streams fixed texts word by word, and makes no network requests.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LanguageModel } from 'ai';

type Model = Extract<LanguageModel, { specificationVersion: 'v3' }>;
type Prompt = Parameters<Model['doStream']>[0]['prompt'];
type Part = Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer T> ? T : never;

const WORD_MS = 60;
const EXPLANATION = `I'm a stand-in for a language model, so most questions get this same answer. It's slow on purpose, which gives you time to interrupt it.

Reload the page, and I'll keep writing, because this answer belongs to the conversation and not to your request. Open a second tab, and it shows the same words at the same time.

Now shut down the node that hosts this conversation. It lets me finish first, so a deploy costs no second model call. If you crash it instead, another node starts this text over.

To see three tools run at once, ask me to email the weather. That's the end of my answer.`;
const TOOL_CALLS = [
  {
    toolName: 'sendEmail',
    input: { to: 'team@example.com', subject: 'Our trip', body: 'Lisbon or Oslo? The forecast follows.' },
  },
  { toolName: 'getWeather', input: { city: 'Lisbon' } },
  { toolName: 'getWeather', input: { city: 'Oslo' } },
];
const NO_USAGE = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export const standInModel: Model = {
  specificationVersion: 'v3',
  provider: 'local',
  modelId: 'stand-in',
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error('The stand-in model only streams')),
  async doStream({ prompt, abortSignal }) {
    const parts = respond(prompt, abortSignal);
    const stream = new ReadableStream<Part>({
      async pull(controller) {
        const { done, value } = await parts.next();
        if (done) controller.close();
        else controller.enqueue(value);
      },
    });
    return { stream };
  },
};

async function* respond(prompt: Prompt, signal?: AbortSignal): AsyncGenerator<Part, undefined> {
  const { text, calls = [] } = scriptFor(prompt.at(-1));
  const id = randomUUID();
  yield { type: 'text-start', id };
  const began = performance.now();
  for (const [index, delta] of (text.match(/\s*\S+/g) ?? []).entries()) {
    // Like a remote model, it keeps its pace while this process is busy.
    const remainingMs = began + index * WORD_MS - performance.now();
    if (remainingMs > 0) await sleep(remainingMs, undefined, { signal });
    yield { type: 'text-delta', id, delta };
  }
  yield { type: 'text-end', id };
  for (const [index, { toolName, input }] of calls.entries())
    yield { type: 'tool-call', toolCallId: `call-${index}`, toolName, input: JSON.stringify(input) };
  const unified = calls.length > 0 ? 'tool-calls' : 'stop';
  yield { type: 'finish', finishReason: { unified, raw: undefined }, usage: NO_USAGE };
}

function scriptFor(message: Prompt[number] | undefined): { text: string; calls?: typeof TOOL_CALLS } {
  if (message?.role === 'tool') {
    const results = message.content
      .filter((part) => part.type === 'tool-result')
      .map(({ toolName, output }) => (output.type === 'text' ? output.value : `No result from ${toolName}`));
    return { text: `${results.join('. ')}.` };
  }
  if (!/e-?mail|weather/i.test(JSON.stringify(message?.content))) return { text: EXPLANATION };
  return { text: "I'll check the weather while you review this email.", calls: TOOL_CALLS };
}
