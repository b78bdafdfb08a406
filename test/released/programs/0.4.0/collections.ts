// Written against 0.4.0. Never changed: see the README of the folder above.
import { type DeepReadonly, SwarmList, SwarmMap, SwarmState, SwarmWorker } from 'nestjs-swarm';

interface Line {
  text: string;
  tags: string[];
}

type SavedLine = DeepReadonly<Line>;

@SwarmWorker()
export class Room {
  @SwarmState() private readonly lines = new SwarmList<Line>();
  @SwarmState() private readonly pinned = new SwarmMap<string, Line>();

  post(line: Line): number {
    if (this.lines.length >= 100) this.lines.shift();
    return this.lines.push(line);
  }

  edit(text: string, line: Line): Array<SavedLine | undefined> {
    const index = this.lines.findIndex((one, at) => at > 0 && one.text === text);
    this.lines.set(index, line);
    this.lines.update(index, (one) => void one.tags.push('edited'));
    return [this.lines.at(-1), this.lines.removeAt(index), this.lines.pop()];
  }

  pin(key: string, line: SavedLine): [number, SavedLine | undefined] {
    if (this.pinned.has(key)) this.pinned.update(key, (one) => void one.tags.push('again'));
    else this.pinned.set(key, line).set('latest', line);
    return [this.pinned.size, this.pinned.get(key)];
  }

  unpin(key: string): boolean {
    return this.pinned.delete(key);
  }

  history(): SavedLine[][] {
    return [this.lines.slice(), this.lines.slice(1, 2), this.lines.toJSON(), [...this.lines]];
  }

  pins(): [string[], SavedLine[], Array<[string, SavedLine]>, Record<string, SavedLine>] {
    const { pinned } = this;
    const keys = [...pinned.keys()];
    pinned.forEach((line, key, map) => keys.push(`${key} of ${map.size}: ${line.text}`));
    return [keys, [...pinned.values()], [...pinned.entries(), ...pinned], pinned.toJSON()];
  }

  clear(): void {
    this.lines.clear();
    this.pinned.clear();
  }
}

export const filled: [SwarmList<number>, SwarmMap<number, string>] = [
  new SwarmList([1, 2]),
  new SwarmMap([[1, 'one']]),
];
