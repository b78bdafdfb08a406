// The search box, which finds workers by name prefix as you type.
import type { NameHit, NamesView, NameView, UnknownNameView } from '../swarm-view.interface.js';
import { STATUSES } from '../text/words.js';
import { byId, type Content, h, update } from './dom.js';
import { sign } from './levels.js';
import { hrefOf, own, short } from './users-text.js';

const MAX_HITS = 8;
const MAX_RECENT = 5;
const LATELY = 'nestjs-swarm-lately';

interface Found {
  readonly title: string;
  readonly hits: readonly NameHit[];
}

/** Adds a name to this tab's list of recently viewed workers. */
export function remember(name: string): void {
  const names = [name, ...lately().filter((other) => other !== name)].slice(0, MAX_RECENT);
  try {
    sessionStorage.setItem(LATELY, JSON.stringify(names));
  } catch {
    // Storage may be disabled, and the list isn't essential.
  }
}

function lately(): string[] {
  try {
    return JSON.parse(sessionStorage.getItem(LATELY) ?? '[]') as string[];
  } catch {
    return [];
  }
}

export function startSearch(base: string): void {
  const input = byId<HTMLInputElement>('find');
  const box = byId('hits');
  let found: Found = { title: '', hits: [] };
  let picked = 0;
  let asked = new AbortController();
  /** Resolves when the results for the current input have arrived. */
  let answered: Promise<void> = Promise.resolve();

  const ask = () => {
    asked.abort();
    asked = new AbortController();
    const { signal } = asked;
    answered = find(base, input.value, signal).then((answer) => {
      if (signal.aborted) return;
      found = answer;
      picked = 0;
      if (document.activeElement === input) draw();
    });
  };
  const draw = () => {
    const { title, hits } = found;
    update(box, [
      h('div', { class: 'group', role: 'presentation' }, title),
      hits.map((hit, index) => option(hit, index, index === picked, () => open(hit.name))),
    ]);
    box.hidden = false;
    input.setAttribute('aria-expanded', 'true');
    if (hits.length > 0) input.setAttribute('aria-activedescendant', `hit-${picked}`);
    else input.removeAttribute('aria-activedescendant');
    document.getElementById(`hit-${picked}`)?.scrollIntoView({ block: 'nearest' });
  };
  const close = () => {
    asked.abort();
    box.hidden = true;
    input.setAttribute('aria-expanded', 'false');
    input.removeAttribute('aria-activedescendant');
  };
  const open = (name: string) => {
    input.value = '';
    input.blur();
    location.hash = hrefOf('name', name);
  };
  const choose = async () => {
    const text = input.value;
    await answered;
    const name = found.hits[picked]?.name ?? text;
    if (name !== '' && input.value === text) open(name);
  };

  input.addEventListener('focus', ask);
  input.addEventListener('input', ask);
  input.addEventListener('blur', close);
  // Keep the focus in the input, or the list would close before the click lands.
  box.addEventListener('mousedown', (event) => event.preventDefault());
  input.addEventListener('keydown', (event) => {
    if (event.isComposing) return;
    const step = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0;
    if (step !== 0) {
      picked = Math.max(0, Math.min(found.hits.length - 1, picked + step));
      draw();
    } else if (event.key === 'Enter') void choose();
    else if (event.key !== 'Escape') return;
    else if (input.value === '') input.blur();
    else {
      input.value = '';
      ask();
    }
    event.preventDefault();
  });
  document.addEventListener('keydown', (event) => {
    const isTyping = event.target instanceof Element && event.target.matches('input, select, textarea');
    const isOther = event.ctrlKey || event.metaKey || event.altKey;
    if (event.key !== '/' || isOther || isTyping || byId<HTMLDialogElement>('ask').open) return;
    event.preventDefault();
    input.focus();
  });
}

function option(
  { name, type, status, where }: NameHit,
  index: number,
  isPicked: boolean,
  press: () => void,
): Content {
  const level = status === 'paused' ? 'act' : status === 'waiting' ? 'watch' : undefined;
  const attributes = { class: 'hit', role: 'option', id: `hit-${index}`, 'aria-selected': String(isPicked) };
  return h(
    'div',
    { ...attributes, onclick: press },
    h('b', {}, short(name)),
    h('span', {}, level && sign(level), own(type), ' ', own(where || STATUSES[status])),
  );
}

async function find(base: string, text: string, signal: AbortSignal): Promise<Found> {
  const answer = async <T>(path: string, query: Record<string, string>): Promise<T> => {
    const response = await fetch(`${base}api/${path}?${new URLSearchParams(query)}`, { signal });
    if (!response.ok) throw new Error(`The request failed with status ${response.status}.`);
    return (await response.json()) as T;
  };
  const names = (prefix: string) => answer<NamesView>('names', { prefix, limit: String(MAX_HITS) });
  try {
    if (text === '') {
      // A name that can't be looked up right now is left out.
      const known = await Promise.allSettled(
        lately().map((name) => answer<NameView | UnknownNameView>('name', { name })),
      );
      const hits = known.flatMap((one) =>
        one.status === 'fulfilled' && one.value.status !== 'unknown' ? one.value : [],
      );
      if (hits.length > 0) return { title: 'Recently viewed', hits };
      return foundOf(await names(''), 'Workers', 'No workers are registered yet.');
    }
    // A pasted name may have stray whitespace, so retry without it.
    const found = await names(text);
    return foundOf(
      found.names.length > 0 || text === text.trim() ? found : await names(text.trim()),
      'Matching workers',
      'No worker names start with this text. Names are case-sensitive.',
    );
  } catch {
    return { title: 'Search is unavailable right now.', hits: [] };
  }
}

function foundOf({ names: hits, next, incomplete }: NamesView, title: string, emptyTitle: string): Found {
  const heading = next === undefined ? title : `${title}: there are more, so keep typing`;
  return { title: incomplete ?? (hits.length > 0 ? heading : emptyTitle), hits };
}
