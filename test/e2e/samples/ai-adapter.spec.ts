// Runs the agent sample's worker with the real provider packages, against a local mock. `sample/support/prepare.mjs` builds it.
import { cpSync, rmSync, symlinkSync } from 'node:fs';
import type { Type } from '@nestjs/common';
import type { StepContext, TaskOutput } from 'nestjs-swarm';
import { createTestWorker, type TestWorkerOptions } from 'nestjs-swarm/testing';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { PATIENCE_MS } from '../support/patience.js';
import { mockModels, type MockReply } from './support/mock-models.js';

type Message = { parts: Array<{ text?: string }>; metadata?: { ending: string } };
type CreateProvider = (options: object) => (model: string) => unknown;

const inBuild = (path: string) => new URL(`../../../build/${path}`, import.meta.url);
const FOLDERS = { 6: 'sample/06-agent-chat', 7: 'sample/ai-7' };

// A copy of the sample finds version 7 among the packages of `support/clients`.
beforeAll(() => {
  rmSync(inBuild(FOLDERS[7]), { recursive: true, force: true });
  cpSync(inBuild(`${FOLDERS[6]}/src`), inBuild(`${FOLDERS[7]}/src`), { recursive: true });
  symlinkSync(inBuild('clients/node_modules'), inBuild(`${FOLDERS[7]}/node_modules`), 'junction');
});

describe.each([
  [6, 'openai', 'createOpenAI', 'gpt-5'],
  [6, 'anthropic', 'createAnthropic', 'claude-sonnet-4-5'],
  [7, 'openai', 'createOpenAI', 'gpt-5'],
  [7, 'anthropic', 'createAnthropic', 'claude-sonnet-4-5'],
] as const)('the AI adapter with version %d and %s', (version, provider, factory, modelId) => {
  /** Static imports would make the type check depend on the sample's packages. */
  async function load<T = Type<object>>(path: string, name: string): Promise<T> {
    return ((await import(inBuild(`${FOLDERS[version]}/${path}`).href)) as Record<string, T>)[name]!;
  }

  const asked = (...replies: MockReply[]) => askedWith({}, replies);

  async function askedWith(options: TestWorkerOptions, replies: MockReply[]) {
    const { requests, baseURL } = await mockModels(replies);
    const create = await load<CreateProvider>(
      `node_modules/@ai-sdk/${provider}/dist/index.${version === 6 ? 'mjs' : 'js'}`,
      factory,
    );
    const messagesOf = await load<(chunks: unknown[]) => Promise<Message[]>>('src/ai-sdk.js', 'messagesOf');
    const Agent = await load('src/agent/agent.service.js', 'Agent');
    const List = await load('src/conversations/conversation-list.worker.js', 'ConversationListWorker');
    const Chat = await load<Type<unknown>>('src/conversations/conversation.worker.js', 'ConversationWorker');
    const run = vi.fn(async (_call: object, _step: StepContext) => ({
      sky: 'Sunny',
      at: new Date(0),
      station: 7n,
    }));
    const useValue = Object.assign(new Agent(), { model: create({ baseURL, apiKey: 'mock' })(modelId), run });
    const chat = await createTestWorker(Chat, {
      providers: [List, { provide: Agent, useValue }],
      logger: false,
      ...options,
    });
    onTestFinished(() => chat.close());
    const ask = () => chat.ref.call('ask', { id: '1', user: 'ada', text: 'Can I?' });
    const answer = async () => {
      const [message] = await messagesOf((chat.instance as { answer: TaskOutput<unknown> }).answer.read());
      return [message!.parts.map(({ text = '' }) => text).join(''), message!.metadata?.ending];
    };
    await ask();
    const after = (ms: number) => chat.advance(ms, { timeoutMs: PATIENCE_MS }).then(answer);
    return { chat, requests, run, ask, answer, after };
  }

  it('repeats a stream that closes halfway', async () => {
    const { after } = await asked({ text: 'You can', end: 'cut' }, { text: 'You cannot.' });
    expect(await after(5_000)).toEqual(['You cannot.', 'done']);
  });

  it.each<[string, MockReply, number]>([
    ['a rejected request', { status: 400 }, 1],
    ['the token limit', { text: 'You can', end: 'length' }, 1],
    ['three invalid rounds', { args: '{}' }, 3],
  ])('gives up after %s', async (_, reply, count) => {
    const { after, requests } = await asked(reply);
    expect([(await after(60_000))[1], requests.length]).toEqual(['failed', count]);
  });

  it('shows one answer, and gives the tool one key, if everything is interrupted once', async () => {
    const call = { args: '{"city":"Oslo"}' };
    const replies = [call, call, { text: 'Rainy.' }, { text: 'Sunny.' }];
    const { chat, after, run } = await askedWith({ interruptOnce: true }, replies);
    expect(await after(0)).toEqual(['Sunny.', 'done']);
    const keys = run.mock.calls.map(([, step]) => step.idempotencyKey);
    expect(keys).toEqual([expect.any(String), keys[0]]);
    expect(await chat.registry.call(chat.ref.name, 'history')).toHaveLength(1);
    expect(await chat.registry.call('conversations:ada', 'newest')).toHaveLength(1);
  });

  it('honors Retry-After', async () => {
    const { after } = await asked({ status: 429, headers: { 'retry-after': '600' } }, { text: 'Yes.' });
    expect(await after(500_000)).toEqual(['', undefined]);
    expect(await after(300_000)).toEqual(['Yes.', 'done']);
  });

  it.each(['{"city":7}', '{"city'])('tells the model that %s is invalid', async (args) => {
    const { after, requests, run } = await asked({ args }, { args: '{"city":"Oslo"}' }, { text: 'Sunny.' });
    expect(await after(0)).toEqual(['Sunny.', 'done']);
    expect(requests[1]).toContain('Invalid input for tool getWeather');
    expect(run.mock.calls.map(([call]) => call)).toMatchObject([{ input: { city: 'Oslo' } }]);
  });

  it("sends a tool's result as JSON", async () => {
    const { after, requests } = await asked({ args: '{"city":"Oslo"}' }, { text: 'Sunny.' });
    expect(await after(0)).toEqual(['Sunny.', 'done']);
    expect(requests[1]).toContain('1970-01-01T00:00:00.000Z');
  });

  it('sends the text of a stopped answer, but none of its items', async () => {
    const { chat, after, answer, ask, requests } = await asked(
      { text: 'You can', end: 'hang' },
      { text: 'OK' },
    );
    await expect.poll(answer).toEqual(['You can', undefined]);
    await chat.ref.call('finish', 'stopped');
    await ask();
    expect(await after(0)).toEqual(['OK', 'done']);
    expect([requests[1]!.includes('You can'), requests[1]!.includes('item1')]).toEqual([true, false]);
  });
});
