import { defaultKeymap } from '@codemirror/commands';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import { createClient } from 'nestjs-swarm/client';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import * as Y from 'yjs';
import { colorOf, PresenceAwareness } from './awareness.js';

const $ = (id) => document.getElementById(id);
const id = location.hash.slice(1) || 'notes';

const doc = new Y.Doc();
const client = createClient();
const worker = client.worker(`/documents/${id}/ticket?guest=${doc.clientID}`);

// A snapshot comes first, and again after a move or a crash. Yjs ignores the parts that it already has.
worker.feed('edits').subscribe({ next: ({ data }) => Y.applyUpdate(doc, data, worker), error: stop });
doc.on('update', (update, origin) => origin === worker || send(update));

function send(update) {
  // The client gives up on a call after 30 seconds. Yjs updates are idempotent and commute, so keep trying while offline.
  worker
    .call('edit', update)
    .catch((error) => (isRefusal(error) ? stop(error) : setTimeout(send, 1_000, update)));
}

const isRefusal = ({ status }) => status >= 400 && status < 500 && status !== 429;

/** Later edits would depend on a refused one, so the page can't continue. */
function stop({ message }) {
  client.close();
  showConnection(`Stopped: ${message}`);
}

function showConnection(state) {
  $('connection').textContent = $('connection').dataset.state = state;
}

const editor = new EditorView({
  parent: $('editor'),
  extensions: [
    keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-labelledby': 'title' }),
    placeholder('Start typing. Everyone on this page sees it.'),
    yCollab(doc.getText(), new PresenceAwareness(doc, worker)),
  ],
});
editor.focus();

worker.members().subscribe({
  next(members) {
    const people = members.map(({ user, isSelf }) => {
      const item = document.createElement('li');
      item.textContent = isSelf ? `${user.name} (you)` : user.name;
      item.style.backgroundColor = colorOf(user);
      return item;
    });
    $('people').replaceChildren(...people);
  },
});
worker.live('status').subscribe({
  next({ node, updates }) {
    $('host').textContent = node.split('@')[0];
    $('updates').textContent = updates;
  },
});
client.connected.subscribe({ next: (isConnected) => showConnection(isConnected ? 'Live' : 'Connecting') });

$('title').textContent = id;
addEventListener('hashchange', () => location.reload());
