// Bytes can't be frozen, so a collection keeps its own, and the application gets copies. Modifying a copy can't
// corrupt the state, but its author expects the change to be saved. A copy is therefore compared with its entry
// when the handler that has it saves or finishes.
import { UnserializableError } from '../../../common/errors/index.js';
import type { CallScope } from '../handlers/call-scope.js';
import type { EntryTable } from './entry-table.js';
import type { Slot } from './slots.js';

/** A value with binary data that a handler has stored or read. */
interface Loan {
  readonly scope: CallScope;
  readonly table: EntryTable;
  readonly slot: Slot;
  readonly value: unknown;
}

/** The most loans to keep. It's enough to read a whole state once. */
const MAX_LOANS = 250_000;

export class Loans {
  private readonly bySlot = new Map<Slot, Loan[]>();
  private count = 0;
  private bytes = 0;

  /** @param maxBytes the most to keep. Beyond it, the loans so far are checked one last time. */
  constructor(private readonly maxBytes: number) {}

  add(loan: Loan): void {
    if (this.bytes + loan.slot.size > this.maxBytes || this.count >= MAX_LOANS) {
      const modified = this.all().find(isModified);
      this.keep(modified ? [modified] : []);
    }
    this.insert(loan);
  }

  /** Returns the error for a modified value, if there is one. Otherwise, forgets those of finished handlers. */
  check(): UnserializableError | undefined {
    if (this.count === 0) return undefined;
    const loans = this.all();
    const error = errorFor(loans);
    if (!error) this.keep(loans.filter(({ scope }) => scope.isRunning));
    return error;
  }

  /** Returns the error for a modified value of this entry, if there is one. */
  checkEntry(slot: Slot): UnserializableError | undefined {
    return errorFor(this.bySlot.get(slot) ?? []);
  }

  clear(): void {
    this.keep([]);
  }

  private all(): Loan[] {
    return [...this.bySlot.values()].flat();
  }

  private keep(loans: readonly Loan[]): void {
    this.bySlot.clear();
    this.count = this.bytes = 0;
    for (const loan of loans) this.insert(loan);
  }

  private insert(loan: Loan): void {
    const others = this.bySlot.get(loan.slot);
    if (others) others.push(loan);
    else this.bySlot.set(loan.slot, [loan]);
    this.count++;
    this.bytes += loan.slot.size;
  }
}

function errorFor(loans: readonly Loan[]): UnserializableError | undefined {
  const modified = loans.find(isModified);
  return (
    modified &&
    new UnserializableError(
      modified.table.place,
      "bytes were modified after they were stored or read, and that can't be saved; modify the value that update() passes to your function, or copy the bytes first",
    )
  );
}

/** An entry that has been replaced or removed doesn't count, so reading, modifying, and storing bytes works. */
function isModified({ table, slot, value }: Loan): boolean {
  return table.slots.has(slot) && !table.isUnmodified(slot, value);
}
