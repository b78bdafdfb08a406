// The page only shows what the conversation sends, so it needs no code for reloads, other tabs, or crashes.
const $ = (id) => document.getElementById(id);
const id = location.hash.slice(1) || 'first';
const url = `/users/guest/conversations/${id}`;

const events = new EventSource(`${url}/events`);
const on = (type, listener) => events.addEventListener(type, ({ data }) => listener(JSON.parse(data)));

// A snapshot can arrive at any time, and replaces everything before it.
on('snapshot', ({ messages, draft }) => {
  $('messages').replaceChildren();
  $('suggestions').hidden = false;
  messages.forEach(showMessage);
  $('draft').textContent = draft;
});
on('event', ({ tokens, message }) => (message ? showMessage(message) : $('draft').append(tokens)));
on('status', ({ isAnswering, model, node }) => {
  $('send').hidden = $('send').disabled = isAnswering;
  $('stop').hidden = $('draft').hidden = !isAnswering;
  $('model').textContent = model;
  $('stand-in').hidden = model !== 'stand-in';
  $('host').textContent = node.split('@')[0];
});
on('list', (summaries) => $('conversations').replaceChildren(...summaries.map(linkTo)));

events.addEventListener('open', () => showConnection('Live'));
// The browser reconnects automatically, unless the server responded with an error status.
events.addEventListener('error', () =>
  showConnection(events.readyState === EventSource.CLOSED ? 'Closed' : 'Reconnecting'),
);

$('form').addEventListener('submit', async (event) => {
  event.preventDefault();
  const text = $('text').value;
  $('text').value = '';
  if (!(await post('messages', { text }))) $('text').value ||= text;
});
for (const suggestion of $('suggestions').querySelectorAll('button')) {
  suggestion.addEventListener('click', () => post('messages', { text: suggestion.textContent }));
}
$('stop').addEventListener('click', () => post('stop'));
$('new').addEventListener('click', () => (location.hash = crypto.randomUUID()));
addEventListener('hashchange', () => location.reload());

/** Resolves to true if the request succeeded. Otherwise, shows the error. */
async function post(path, body = {}) {
  $('error').textContent = '';
  try {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${url}/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error((await response.json()).message);
    return true;
  } catch (error) {
    $('error').textContent = error.message;
    return false;
  }
}

function showMessage({ role, text, call, ending }) {
  $('suggestions').hidden = true;
  $('draft').textContent = '';
  const paragraph = element('p', `${role} ${ending ?? ''}`, text);
  // A tool's result replaces the buttons of its call.
  const choices = $('messages').querySelector('.choices');
  if (choices) choices.replaceWith(paragraph);
  else $('messages').append(paragraph);
  if (call) $('messages').append(cardOf(call));
}

function cardOf({ id: callId, input: { to, subject, body } }) {
  const choice = (label, className, isApproved) => {
    const button = element('button', className, label);
    button.addEventListener('click', () => post(`calls/${callId}`, { isApproved }));
    return button;
  };
  return element(
    'div',
    'call',
    element('small', '', `Email to ${to}`),
    element('b', '', subject),
    element('span', '', body),
    element('div', 'choices', choice('Approve', '', true), choice('Decline', 'quiet', false)),
  );
}

function linkTo(summary) {
  const link = Object.assign(element('a', '', summary.title), { href: `#${summary.id}` });
  if (summary.id === id) link.ariaCurrent = 'page';
  return element('li', '', link);
}

function showConnection(state) {
  $('connection').textContent = $('connection').dataset.state = state;
}

/** Creates an element. Strings become text nodes, so neither the user nor the model can inject HTML. */
function element(tag, className, ...children) {
  const created = Object.assign(document.createElement(tag), { className });
  created.append(...children);
  return created;
}
