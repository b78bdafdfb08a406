// An ordinary Yjs client. Only the status line at the end knows about the swarm.
import { defaultKeymap } from '@codemirror/commands';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { WebsocketProvider } from 'y-websocket';
import * as Y from 'yjs';

const NAMES = ['Otter', 'Heron', 'Lynx', 'Marten', 'Puffin', 'Badger', 'Ibex', 'Wren'];
const $ = (id) => document.getElementById(id);
const id = location.hash.slice(1) || 'notes';

const doc = new Y.Doc();
// Without `disableBc`, tabs of one browser would also sync directly, and hide what the server does.
const provider = new WebsocketProvider(`${location.origin.replace('http', 'ws')}/documents`, id, doc, {
  disableBc: true,
});
const { awareness } = provider;

const color = `oklch(0.5 0.13 ${doc.clientID % 360}`;
awareness.setLocalStateField('user', {
  name: NAMES[doc.clientID % NAMES.length],
  color: `${color})`,
  colorLight: `${color} / 0.25)`,
});

const editor = new EditorView({
  parent: $('editor'),
  extensions: [
    keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-labelledby': 'title' }),
    placeholder('Start typing. Everyone on this page sees it.'),
    yCollab(doc.getText(), awareness),
  ],
});
editor.focus();

function showPeople() {
  const people = [...awareness.getStates()].map(([client, { user }]) => {
    const item = document.createElement('li');
    item.textContent = client === doc.clientID ? `${user?.name} (you)` : user?.name;
    item.style.backgroundColor = user?.color;
    return item;
  });
  $('people').replaceChildren(...people);
}

$('title').textContent = id;
showPeople();
awareness.on('change', showPeople);
provider.on('sync', (isSynced) => {
  $('connection').textContent = $('connection').dataset.state = isSynced ? 'Live' : 'Reconnecting';
});
addEventListener('pagehide', () => awareness.setLocalState(null));
addEventListener('hashchange', () => location.reload());

new EventSource(`/documents/${id}/status`).addEventListener('message', ({ data }) => {
  const { node, updates } = JSON.parse(data);
  $('host').textContent = node.split('@')[0];
  $('updates').textContent = updates;
});
