// Random changes that apply in the same way to a `SwarmMap` and a `SwarmList`, or to a `Map` and an array.
import { SwarmList } from '../../lib/kernel/workers/collections/swarm-list.js';
import { SwarmMap } from '../../lib/kernel/workers/collections/swarm-map.js';

export interface Item {
  count: number;
  text: string;
  at?: Date;
  bytes?: Buffer;
}

type Key = string | number;

export interface Room {
  readonly map: SwarmMap<Key, Item> | Map<Key, Item>;
  readonly list: SwarmList<Item> | Item[];
  /** A plain field, which must share each revision and rollback. */
  changes: number;
}

export const ROOM_FIELDS = ['map', 'list', 'changes'].map((name) => ({ key: name, name }));

export const newRoom = (): Room => ({ map: new SwarmMap(), list: new SwarmList(), changes: 0 });
export const newPlainRoom = (): Room => ({ map: new Map(), list: [], changes: 0 });

const KINDS = [
  ...(['set', 'set', 'set', 'updateKey', 'delete', 'delete', 'push', 'push', 'push', 'push'] as const),
  ...(['pop', 'shift', 'setAt', 'updateAt', 'removeAt', 'clear'] as const),
];

export type Change = readonly [kind: (typeof KINDS)[number], number: number, textLength?: number];

export function randomChanges(random: () => number, maxTextLength: number): Change[] {
  const upTo = (limit: number): number => Math.floor(random() * limit);
  return Array.from({ length: 1 + upTo(5) }, () => [
    KINDS[upTo(KINDS.length)]!,
    upTo(1_000),
    upTo(maxTextLength),
  ]);
}

export function applyChanges(room: Room, changes: readonly Change[]): void {
  const { map, list } = room;
  for (const [kind, number, textLength = 1] of changes) {
    const key = number % 2 === 0 ? number % 12 : String(number % 12);
    const index = number % list.length;
    const item: Item = { count: ++room.changes, text: 'x'.repeat(textLength) };
    if (number % 5 === 0) item.at = new Date(number);
    if (number % 7 === 0) item.bytes = Buffer.of(number % 256);
    if (kind === 'set') map.set(key, item);
    else if (kind === 'delete') map.delete(key);
    else if (kind === 'push') list.push(item);
    else if (kind === 'pop') list.pop();
    else if (kind === 'shift') list.shift();
    else if (kind === 'clear') clear(room, number);
    else if (kind === 'updateKey') updateKey(room, key);
    else if (list.length > 0) changeAt(room, kind, index, item);
  }
}

function touch(item: Item): void {
  item.count += 1_000;
  item.at?.setTime(item.count);
  item.bytes?.fill(item.count);
}

function updateKey({ map }: Room, key: Key): void {
  if (!map.has(key)) return;
  if (map instanceof Map) touch(map.get(key)!);
  else map.update(key, touch);
}

function changeAt({ list }: Room, kind: Change[0], index: number, item: Item): void {
  if (!Array.isArray(list)) {
    if (kind === 'setAt') list.set(index, item);
    else if (kind === 'updateAt') list.update(index, touch);
    else list.removeAt(index);
  } else if (kind === 'setAt') list[index] = item;
  else if (kind === 'updateAt') touch(list[index]!);
  else list.splice(index, 1);
}

/** Rarely clears anything, so that the collections can grow. */
function clear({ map, list }: Room, number: number): void {
  if (number % 10 === 1) map.clear();
  if (number % 10 !== 2) return;
  if (!Array.isArray(list)) list.clear();
  else list.length = 0;
}

/** Returns a room's contents in a form whose equality includes the order. */
export function contentsOf({ map, list, changes }: Room): string {
  return JSON.stringify({ map: [...map], list: [...list], changes });
}
