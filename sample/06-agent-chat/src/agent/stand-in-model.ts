// A stand-in for a language model. It streams fixed texts word by word, and makes no network requests.
import { setTimeout as sleep } from 'node:timers/promises';
import type { LanguageModel } from 'ai';

type Model = Extract<LanguageModel, { specificationVersion: 'v3' }>;
type Prompt = Parameters<Model['doStream']>[0]['prompt'];
type Part = Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer T> ? T : never;

const WORD_MS = 70;
const EXPLANATION = `I'm a stand-in for a language model, so every question gets this same answer. It's slow on purpose, which gives you time to interrupt it.

Reload the page, and I'll keep writing, because this answer belongs to the conversation and not to your request. Open a second tab, and it shows the same words at the same time.

Now crash the node that hosts this conversation. Every word that you can see is already saved on another node, which continues in the middle of the sentence. A deploy works the same way.

To try a tool that waits for your approval, ask me to send an email. That's the end of my answer.`;
const EMAIL = { to: 'team@example.com', subject: 'Lunch on Friday', body: 'Shall we meet at noon?' };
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
  const texts = prompt.map(textOf);
  // A request to continue comes after the draft, which comes after the message to answer.
  const isContinuing =
    texts.at(-1)?.startsWith('You were interrupted.') && prompt.at(-2)?.role === 'assistant';
  const draft = isContinuing ? (texts.at(-2) ?? '') : '';
  const last = isContinuing ? -3 : -1;
  const { text, email } = scriptFor(prompt.at(last)?.role, texts.at(last) ?? '');

  yield { type: 'text-start', id: 'text' };
  for (const delta of text.slice(draft.length).match(/\s*\S+/g) ?? []) {
    await sleep(WORD_MS, undefined, { signal });
    yield { type: 'text-delta', id: 'text', delta };
  }
  yield { type: 'text-end', id: 'text' };
  if (email)
    yield { type: 'tool-call', toolCallId: 'call', toolName: 'sendEmail', input: JSON.stringify(email) };
  yield {
    type: 'finish',
    finishReason: { unified: email ? 'tool-calls' : 'stop', raw: undefined },
    usage: NO_USAGE,
  };
}

function scriptFor(role: string | undefined, text: string): { text: string; email?: typeof EMAIL } {
  if (role === 'tool') {
    return {
      text: text.startsWith('Sent')
        ? 'Done. In this demo, the email only goes to the log.'
        : "Okay, I didn't send it.",
    };
  }
  if (/e-?mail/i.test(text)) return { text: "Here's a draft. I'll send it once you approve.", email: EMAIL };
  return { text: EXPLANATION };
}

function textOf({ content }: Prompt[number]): string {
  if (typeof content === 'string') return content;
  const texts = content.map((part) => {
    if (part.type === 'tool-result' && part.output.type === 'text') return part.output.value;
    return part.type === 'text' ? part.text : '';
  });
  return texts.join('');
}
