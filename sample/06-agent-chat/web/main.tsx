import { type DynamicToolUIPart, getToolName, isToolUIPart, type ToolUIPart } from 'ai';
import { type SubmitEvent, useState } from 'react';
import { createRoot } from 'react-dom/client';
import type { Message } from '../src/ai-sdk.js';
import type { Summary } from '../src/conversations/conversation-list.worker.js';
import { useDurableChat } from './use-durable-chat.js';

type Decide = (approvalId: string, isApproved: boolean) => void;

const SUGGESTIONS = ['How do you survive a crash?', 'Email the team, and check the weather'];

function Page({ id }: { id: string }) {
  const [text, setText] = useState('');
  const [error, setError] = useState('');
  const [host, setHost] = useState('…');
  const [summaries, setSummaries] = useState<Summary[]>([]);
  const chat = useDurableChat(id, {
    list: setSummaries,
    host: ({ node }: { node: string }) => setHost(node.replace(/@.*/, '')),
  });
  const last = chat.messages.at(-1);
  const isAnswering = last !== undefined && !last.metadata?.ending;

  async function ask(question: string) {
    setError('');
    if (await chat.ask(question)) return;
    setError('Your message may not have been sent.');
    setText((typed) => typed || question);
  }

  function submit(event: SubmitEvent) {
    event.preventDefault();
    if (isAnswering || !chat.isLive) return;
    void ask(text);
    setText('');
  }

  async function post(path: string, body = {}) {
    setError('');
    try {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
      const response = await fetch(`/api/chats/${id}/${path}`, { ...request, body: JSON.stringify(body) });
      if (!response.ok) throw new Error((await response.json()).message);
    } catch (failure) {
      setError((failure as Error).message);
    }
  }
  const decide: Decide = (approvalId, isApproved) => void post('decisions', { approvalId, isApproved });

  return (
    <>
      <header>
        <h1>Agent chat</h1>
        <dl>
          <div>
            <dt>Conversation hosted on</dt>
            <dd id="host">{host}</dd>
          </div>
          <div>
            <dt>Connection</dt>
            <dd id="connection" className={chat.isLive ? 'live' : ''} aria-live="polite">
              {chat.isLive ? 'Live' : 'Connecting'}
            </dd>
          </div>
        </dl>
      </header>
      <main>
        <nav aria-label="Your conversations">
          <button className="quiet" onClick={() => (location.hash = crypto.randomUUID())}>
            New conversation
          </button>
          <ol id="conversations">
            {summaries.map((summary) => (
              <li key={summary.id}>
                <a href={`#${summary.id}`} aria-current={summary.id === id ? 'page' : undefined}>
                  {summary.title}
                </a>
              </li>
            ))}
          </ol>
        </nav>
        <section>
          <p id="stand-in">
            The sample's model is a local stand-in. Its answers are fixed texts, and it sends no email.
          </p>
          <div id="scroller" role="region" aria-label="Messages" tabIndex={0}>
            <div>
              <div id="messages" role="log" aria-busy={isAnswering}>
                {chat.messages.map((message) => (
                  <MessageView key={message.id} message={message} decide={decide} />
                ))}
              </div>
              {chat.isLive && !last && (
                <div id="suggestions">
                  <h2>What would you like to try?</h2>
                  {SUGGESTIONS.map((suggestion) => (
                    <button key={suggestion} className="quiet" onClick={() => ask(suggestion)}>
                      {suggestion}
                    </button>
                  ))}
                </div>
              )}
            </div>
          </div>
          <p id="error" role="alert">
            {error}
          </p>
          <form onSubmit={submit}>
            <input
              id="text"
              aria-label="Your message"
              placeholder="Ask anything"
              required
              maxLength={4000}
              autoComplete="off"
              value={text}
              onChange={(event) => setText(event.target.value)}
            />
            {isAnswering ? (
              <button key="stop" className="quiet" type="button" onClick={() => post('stop')}>
                Stop
              </button>
            ) : (
              <button id="send" disabled={!chat.isLive}>
                Send
              </button>
            )}
          </form>
        </section>
      </main>
    </>
  );
}

function MessageView({ message, decide }: { message: Message; decide: Decide }) {
  const ending = message.metadata?.ending;
  return (
    <div className={`${message.role} ${ending ?? 'open'}`}>
      {message.parts.map((part, index) => {
        if (part.type === 'text') return <p key={index}>{part.text}</p>;
        return isToolUIPart(part) && <ToolView key={index} call={part} isOver={!!ending} decide={decide} />;
      })}
    </div>
  );
}

function ToolView(props: { call: ToolUIPart | DynamicToolUIPart; isOver: boolean; decide: Decide }) {
  const { call, isOver, decide } = props;
  let status = isOver ? 'Stopped before a result arrived' : 'Running…';
  if (call.state === 'output-available') status = String(call.output);
  if (call.state === 'output-denied') status = 'Not approved';
  if (call.state === 'output-error') status = call.errorText;
  return (
    <div className="call">
      <small>{getToolName(call)}</small>
      <span>{Object.values(call.input ?? {}).join('\n')}</span>
      {call.state === 'approval-requested' && !isOver ? (
        <div className="choices">
          <button onClick={() => decide(call.approval.id, true)}>Approve</button>
          <button className="quiet" onClick={() => decide(call.approval.id, false)}>
            Decline
          </button>
        </div>
      ) : (
        <p className={`status ${call.state}`}>{status}</p>
      )}
    </div>
  );
}

const root = createRoot(document.getElementById('root')!);
function render() {
  const id = encodeURIComponent(location.hash.slice(1)) || 'first';
  root.render(<Page key={id} id={id} />);
}
addEventListener('hashchange', render);
render();
