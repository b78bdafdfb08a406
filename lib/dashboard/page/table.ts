// Renders sortable tables. On narrow screens, each row's cells are stacked.
import { byId, type Content, h, isInUse } from './dom.js';
import { view } from './redraw.js';

export interface Column {
  readonly title: string;
  /** The key in `Row.by` to sort by. Without it, the column isn't sortable. */
  readonly key?: string;
  readonly isNumber?: boolean;
  /** True if the cells must not wrap. */
  readonly isTight?: boolean;
}

export interface Row {
  /** Identifies the row across updates. */
  readonly key: string;
  readonly by?: Readonly<Record<string, string | number | null | undefined>>;
  readonly cells: readonly Content[];
  readonly class?: string;
}

interface Order {
  readonly key: string;
  readonly way: 1 | -1;
}

const orders = new Map<string, Order>();
/** Each table's last row order, which is frozen while the user interacts with the table. */
const places = new Map<string, readonly string[]>();

/**
 * Renders a table.
 *
 * @param look the layout on narrow screens: `keep` preserves the rows, `figures` puts two cells on a line, and
 * `small` puts three
 * @param part the range of sorted rows to show, with an exclusive end
 */
export function table(
  id: string,
  label: string,
  columns: readonly Column[],
  rows: readonly Row[],
  look = '',
  part: readonly [from: number, to: number] = [0, rows.length],
): HTMLElement {
  const order = orders.get(id);
  const sorted = inOrder(id, rows, order).slice(...part);
  // Set the roles explicitly, because the stacked CSS layout removes the implicit table semantics.
  return h(
    'table',
    { class: `grid ${look}`, role: 'table', 'aria-label': label, id: `table-${id}` },
    h(
      'thead',
      { role: 'rowgroup' },
      h(
        'tr',
        { role: 'row' },
        columns.map((column) => heading(id, column, order)),
      ),
    ),
    h(
      'tbody',
      { role: 'rowgroup' },
      sorted.map((row) => line(row, columns)),
    ),
  );
}

function heading(id: string, { key, title, isNumber }: Column, order: Order | undefined): Content {
  const way = key !== undefined && order?.key === key ? order.way : undefined;
  const sort = way && (way > 0 ? 'ascending' : 'descending');
  const sortId = `sort-${id}-${key}`;
  const press = () => {
    orders.set(id, { key: key ?? '', way: way === undefined ? (isNumber ? -1 : 1) : way > 0 ? -1 : 1 });
    places.delete(id);
    view.redraw();
    byId(sortId).focus();
  };
  const text = [title, way && (way > 0 ? ' ↑' : ' ↓')].filter(Boolean).join('');
  const button = key !== undefined && h('button', { type: 'button', id: sortId, onclick: press }, text);
  return h(
    'th',
    { role: 'columnheader', scope: 'col', class: isNumber && 'num', 'aria-sort': sort },
    button || text,
  );
}

function line(row: Row, columns: readonly Column[]): Content {
  const cells = columns.map(({ title, isNumber, isTight }, index) => {
    const cell = row.cells[index];
    const look = [isNumber && 'num', isTight && 'tight', !cell && 'blank'].filter(Boolean).join(' ');
    return h('td', { role: 'cell', 'data-label': title, class: look || null }, cell);
  });
  return h('tr', { role: 'row', class: row.class, 'data-key': row.key }, cells);
}

function inOrder(id: string, rows: readonly Row[], order: Order | undefined): readonly Row[] {
  const before = places.get(id);
  const shown = document.getElementById(`table-${id}`);
  const sorted = [...rows];
  if (before !== undefined && shown !== null && isInUse(shown)) {
    const placeOf = ({ key }: Row) => (before.includes(key) ? before.indexOf(key) : before.length);
    sorted.sort((a, b) => placeOf(a) - placeOf(b));
  } else if (order !== undefined) {
    const { key, way } = order;
    sorted.sort((a, b) => way * compare(a.by?.[key] ?? -1, b.by?.[key] ?? -1));
  }
  places.set(
    id,
    sorted.map(({ key }) => key),
  );
  return sorted;
}

function compare(a: string | number, b: string | number): number {
  if (typeof a === 'string' && typeof b === 'string') return a.localeCompare(b, 'en', { numeric: true });
  return a < b ? -1 : a > b ? 1 : 0;
}
