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
  private loans: Loan[] = [];
  private bytes = 0;

  /** @param maxBytes the most to keep. Beyond it, the loans so far are checked one last time. */
  constructor(private readonly maxBytes: number) {}

  add(loan: Loan): void {
    if (this.bytes + loan.slot.size > this.maxBytes || this.loans.length >= MAX_LOANS) {
      const modified = this.loans.find(isModified);
      this.keep(modified ? [modified] : []);
    }
    this.loans.push(loan);
    this.bytes += loan.slot.size;
  }

  /** Returns the error for a modified value, if there is one. Otherwise, forgets those of finished handlers. */
  check(): UnserializableError | undefined {
    if (this.loans.length === 0) return undefined;
    const modified = this.loans.find(isModified);
    if (modified)
      return new UnserializableError(
        modified.table.place,
        "bytes were modified after they were stored or read, and that can't be saved; change the entry with update(), or copy the bytes first",
      );
    this.keep(this.loans.filter(({ scope }) => scope.isRunning));
    return undefined;
  }

  clear(): void {
    this.keep([]);
  }

  private keep(loans: Loan[]): void {
    this.loans = loans;
    this.bytes = loans.reduce((sum, { slot }) => sum + slot.size, 0);
  }
}

/** An entry that has been replaced or removed doesn't count, so reading, modifying, and storing bytes works. */
function isModified({ table, slot, value }: Loan): boolean {
  return table.slots.has(slot) && !table.isUnmodified(slot, value);
}
