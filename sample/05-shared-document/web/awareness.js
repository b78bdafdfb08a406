import { ObservableV2 } from 'lib0/observable';

/** Offers a worker's presence through the part of Yjs's `Awareness` interface that the editor's binding uses for cursors. */
export class PresenceAwareness extends ObservableV2 {
  #cursor = null;
  #others = new Map();
  #seat;

  constructor(doc, worker) {
    super();
    this.doc = doc;
    this.#seat = worker.enter(null);
    worker.members().subscribe({ next: (members) => this.#show(members) });
  }

  getLocalState() {
    return { cursor: this.#cursor };
  }

  setLocalStateField(_field, cursor) {
    this.#cursor = cursor;
    this.#seat.update(cursor);
  }

  getStates() {
    return this.#others;
  }

  #show(members) {
    const removed = [...this.#others.keys()];
    this.#others.clear();
    for (const { id, user, data, isSelf } of members) {
      const colors = { color: colorOf(user), colorLight: colorOf(user, 0.25) };
      if (!isSelf) this.#others.set(id, { cursor: data, user: { name: user.name, ...colors } });
    }
    this.emit('change', [{ added: [...this.#others.keys()], updated: [], removed }]);
  }
}

export const colorOf = ({ hue }, opacity = 1) => `oklch(0.5 0.13 ${hue} / ${opacity})`;
