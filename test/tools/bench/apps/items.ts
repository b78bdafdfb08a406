import { lastValueFrom, map, type Observable, range, tap } from 'rxjs';

const ITEM_BYTES = 20;

/** Returns the 20 B item at `index`. */
export function itemAt(index: number): string {
  return String(index).padStart(ITEM_BYTES, '0');
}

/** Returns an Observable that emits `count` items synchronously. */
export function itemsOf(count: number): Observable<string> {
  return range(count).pipe(map(itemAt));
}

/**
 * Reads a stream to its end, and returns the items per second.
 *
 * @throws Error if the stream doesn't deliver `count` items, or ends with the wrong item
 */
export async function itemRate(stream: Observable<unknown>, count: number): Promise<number> {
  let received = 0;
  const began = performance.now();
  const last = await lastValueFrom(stream.pipe(tap(() => received++)));
  const tookMs = performance.now() - began;
  if (received !== count || last !== itemAt(count - 1))
    throw new Error(`${received} of ${count} items arrived, and the last was ${String(last)}`);
  return (count / tookMs) * 1000;
}
