// Where `KeyRecords` keeps the saved form of each key. By default, that's one text, which every revision includes.

/** A key's bookkeeping. */
export interface KeyEntry {
  readonly at: number;
  /** The length of the key's saved form. */
  length: number;
  /** The length without the outcome. */
  readonly headLength: number;
  // The remaining fields belong to `LoggedKeyTexts`. They're here because each object per key slows every major GC.
  /** The key's saved form. */
  text: string;
  /** The ID of the key's entry, counted from the pool's first one. */
  index: number;
  /** The size of the key's record in the log, or 0 if it has none yet. */
  size: number;
}

/** The entry that a key was loaded from, and the size of its record. */
export interface SavedKey {
  readonly id: number;
  readonly size: number;
}

export interface KeyTexts {
  /** The total length of all saved forms. */
  readonly length: number;
  /** True if the keys are saved as entries, so that there can be very many. */
  readonly isLogged: boolean;
  /** Returns the text that belongs in a new revision's records. */
  save(): string;
  /** Returns all saved forms, oldest first. */
  joined(all: Iterable<KeyEntry>): string;
  /** @param all every entry, oldest first */
  textOf(entry: KeyEntry, all: Iterable<KeyEntry>): string;
  add(entry: KeyEntry, text: string, saved?: SavedKey): void;
  remove(entry: KeyEntry, all: Iterable<KeyEntry>): void;
  /** Replaces the outcomes of these entries, which still have their old lengths. */
  replaceOutcomes(entries: ReadonlySet<KeyEntry>, outcome: string, all: Iterable<KeyEntry>): void;
}

export class JoinedKeyTexts implements KeyTexts {
  private text = '';

  get length(): number {
    return this.text.length;
  }

  get isLogged(): boolean {
    return false;
  }

  save(): string {
    return this.text;
  }

  joined(): string {
    return this.text;
  }

  textOf(entry: KeyEntry, all: Iterable<KeyEntry>): string {
    const start = startOf(entry, all);
    return this.text.slice(start, start + entry.length);
  }

  add(_: KeyEntry, text: string): void {
    this.text += text;
  }

  remove(entry: KeyEntry, all: Iterable<KeyEntry>): void {
    const start = startOf(entry, all);
    this.text = this.text.slice(0, start) + this.text.slice(start + entry.length);
  }

  replaceOutcomes(entries: ReadonlySet<KeyEntry>, outcome: string, all: Iterable<KeyEntry>): void {
    let text = '';
    let copied = 0;
    let start = 0;
    for (const entry of all) {
      const end = start + entry.length;
      if (entries.has(entry)) {
        text += this.text.slice(copied, start + entry.headLength) + outcome;
        copied = end;
      }
      start = end;
    }
    this.text = text + this.text.slice(copied);
  }
}

function startOf(wanted: KeyEntry, all: Iterable<KeyEntry>): number {
  let start = 0;
  for (const entry of all) {
    if (entry === wanted) break;
    start += entry.length;
  }
  return start;
}
