// The contents of a `TaskOutput`: a list with one entry for each write. The same batches are sent to its followers.
import { EntryTable } from './entry-table.js';
import { ListSlots } from './slots.js';

/** The items of one write. */
export interface OutputBatch {
  /** No other write to this worker has the same ID, so a follower can tell if the output continues what it has read. */
  readonly id: string;
  readonly items: readonly unknown[];
  /** True if the output was closed after these items. */
  readonly isLast: boolean;
  /** The idempotency key of the step that has piped the items. Only set in the first batch of each attempt. */
  readonly step?: string;
}

/** What an output needs from its activation. */
export interface OutputOwner {
  /** Starts the ID of each batch, and is unique to the instance. */
  readonly writer: string;
  /** @throws TypeError if the calling code must not use the state */
  assertAccess(): void;
  /** See `isRevoked`. */
  isRevoked(): boolean;
  now(): number;
  after(ms: number, task: () => void): { cancel(): void };
}

const logs = new WeakMap<object, OutputLog>();

/** Returns the contents of a `TaskOutput`, or `undefined` for any other value. */
export function outputLogOf(value: unknown): OutputLog | undefined {
  return typeof value === 'object' && value !== null ? logs.get(value) : undefined;
}

export class OutputLog {
  /** Set when the worker starts. */
  owner: OutputOwner | undefined;
  /** Called for each write. */
  listener: ((batch: OutputBatch) => void) | undefined;
  readonly table: EntryTable<ListSlots>;
  private writes = 0;

  constructor(output: object) {
    this.table = new EntryTable(output, 'TaskOutput', 'list', new ListSlots());
    this.table.seal(output);
    logs.set(output, this);
  }

  get batches(): OutputBatch[] {
    return this.table.toPlain() as OutputBatch[];
  }

  get isOpen(): boolean {
    return this.last?.isLast === false;
  }

  /** False if the saved value was written by another kind of field with the same name. */
  get isWellFormed(): boolean {
    return (
      this.table.slots.size === 0 || (Array.isArray(this.last?.items) && typeof this.last.id === 'string')
    );
  }

  open(items: readonly unknown[]): void {
    if (this.isOpen) throw new TypeError(`${this.table.place} is still open; call close() first`);
    this.table.clear();
    this.add({ items, isLast: false });
  }

  write(items: readonly unknown[], step?: string): void {
    this.assertOpen();
    if (items.length > 0) this.add({ items, isLast: false, ...(step !== undefined && { step }) });
  }

  close(items: readonly unknown[]): void {
    this.assertOpen();
    if (items.length > 0) return this.add({ items, isLast: true });
    // This takes no room, so even an output that has filled the state can be closed, and then emptied by `open`.
    const { table, last } = this;
    table.put(undefined, { ...last, isLast: true }, () => table.slots.get(table.slots.size - 1));
    return this.listener?.({ id: last!.id, items: [], isLast: true });
  }

  private get last(): OutputBatch | undefined {
    const { table } = this;
    const slot = table.slots.get(table.slots.size - 1);
    return slot && (table.valueOf(slot) as OutputBatch);
  }

  private assertOpen(): void {
    if (!this.isOpen) throw new TypeError(`${this.table.place} isn't open; call open() first`);
  }

  private add(content: Omit<OutputBatch, 'id'>): void {
    const batch = { id: `${this.owner?.writer ?? ''}${(this.writes++).toString(36)}`, ...content };
    this.table.append([batch]);
    this.listener?.(batch);
  }
}
