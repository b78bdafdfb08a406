// Turns changes to the rows that lookups can find into registry events. It keeps no state while there are no
// listeners, and adding a listener doesn't scan the registry.
import type { RegistryEvent } from '../../common/events/index.js';
import type { Row } from './row.js';
import { isSameList } from '../../common/collections/same-list.js';
import { visibleGroups } from '../../protocol/hidden-group.js';

export class RegistryWatch {
  private readonly listeners = new Set<(event: RegistryEvent) => void>();
  /**
   * The state last reported to listeners for each name whose row is changing or is hidden from lookups. For
   * all other names, listeners have seen the current row.
   */
  private readonly lastShown = new Map<string, { readonly event: RegistryEvent; readonly row: Row }>();

  /** @param isAsleep returns true if the registration of a row that has just been removed continues in the store */
  constructor(
    private readonly report: (error: unknown) => void,
    private readonly isAsleep: (row: Row) => boolean,
  ) {}

  listen(listener: (event: RegistryEvent) => void): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
      if (this.listeners.size === 0) this.lastShown.clear();
    };
  }

  /** Remembers a row's content just before it changes or is hidden from lookups. */
  rowHiding(row: Row): void {
    if (this.listeners.size > 0) this.lastShown.set(row.name, { event: eventOf('registered', row), row });
  }

  /** Emits an event if the name's highest-ranking row (`row`) differs from what listeners last saw. */
  rowChanged(name: string, row: Row | undefined): void {
    if (this.listeners.size === 0) return;
    const shown = this.lastShown.get(name);
    const before = shown?.event;
    if (row?.isListed) {
      this.lastShown.delete(name);
      const event = eventOf(before ? 'updated' : 'registered', row);
      if (
        before?.node === event.node &&
        before.fence === event.fence &&
        isSameList(before.groups, event.groups)
      )
        return;
      this.emit(event);
    } else if (shown && !row) {
      this.lastShown.delete(name);
      this.emit({ ...shown.event, type: 'unregistered', sleeping: this.isAsleep(shown.row) });
    }
  }

  private emit(event: RegistryEvent): void {
    for (const listener of this.listeners) {
      try {
        listener(event);
      } catch (error) {
        this.report(error);
      }
    }
  }
}

function eventOf(
  type: RegistryEvent['type'],
  { name, type: workerType, node, fence, groups }: Row,
): RegistryEvent {
  return { type, name, workerType, node, fence, groups: visibleGroups(groups) };
}
