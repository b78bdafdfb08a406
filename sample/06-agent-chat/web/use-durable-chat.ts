// `useChat` knows only its own requests. This hook also shows the answers that began before a reload or in another
// tab, and reconnects. Copy it along with `ai-sdk.ts`.
import { Chat, useChat } from '@ai-sdk/react';
import { DefaultChatTransport, isTextUIPart } from 'ai';
import { useEffect, useMemo, useState } from 'react';
import { type Message, withoutRetries } from '../src/ai-sdk.js';

const RECONNECT_MS = 500;

const transport = new DefaultChatTransport<Message>({
  api: '/api/chats',
  // The server has the history, so send only the question.
  prepareSendMessagesRequest: ({ api, id, messages }) => ({
    api: `${api}/${id}`,
    body: { text: messages.at(-1)?.parts.find(isTextUIPart)?.text },
  }),
});

/**
 * Like `useChat`, for a conversation that the server owns. Its `stop()` only stops reading the answer.
 *
 * @param listeners handle the other events of the conversation's `events` route
 */
export function useDurableChat(id: string, listeners: Record<string, (data: never) => void> = {}) {
  const [isLive, setIsLive] = useState(false);
  const [connection, setConnection] = useState(0);
  const [failure, setFailure] = useState<Error | Event>();
  // The chat that `useChat` would create ignores that a resumed stream is a replay, and shows its words twice.
  const chat = useMemo(() => new Chat<Message>({ id, transport, onError: setFailure }), [id]);
  // A replay delivers many chunks at once, and each would be rendered.
  const helpers = useChat({ chat, experimental_throttle: 50 });

  useEffect(() => {
    if (!failure) return undefined;
    const timer = setTimeout(() => setConnection((count) => count + 1), RECONNECT_MS);
    return () => clearTimeout(timer);
  }, [failure]);

  useEffect(() => {
    const source = new EventSource(`/api/chats/${id}/events`);
    for (const [type, listener] of Object.entries(listeners))
      source.addEventListener(type, ({ data }) => listener(JSON.parse(data) as never));
    // The history changes with each question, whichever tab asked it. Its answer is then read from the start.
    source.addEventListener('history', async ({ data }) => {
      await chat.stop();
      chat.messages = JSON.parse(data) as Message[];
      setIsLive(true);
      await chat.resumeStream();
    });
    // The browser's own reconnect gives up after an HTTP error, such as a proxy's 502.
    source.addEventListener('error', (event) => {
      source.close();
      setIsLive(false);
      setFailure(event);
    });
    return () => {
      source.close();
      void chat.stop();
    };
  }, [chat, connection]);

  /** Resolves to false if the request failed before its answer began. The question may have been saved anyway. */
  async function ask(text: string): Promise<boolean> {
    await chat.sendMessage({ text });
    return !chat.error || chat.lastMessage?.role === 'assistant';
  }

  return { ...helpers, ask, messages: helpers.messages.map(withoutRetries), isLive };
}
