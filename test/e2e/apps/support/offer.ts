import { setTimeout as sleep } from 'node:timers/promises';

/** One call of an open-loop load. */
export interface OfferedCall {
  /** `ok`, or the error's code. */
  readonly code: string;
  /** When the call was made, counted from the start of the load. */
  readonly sentMs: number;
  readonly tookMs: number;
}

/** Makes calls at a steady rate, without waiting for replies. Resolves when all of them have ended. */
export async function offer(
  perSecond: number,
  ms: number,
  send: (index: number) => Promise<unknown>,
): Promise<OfferedCall[]> {
  const calls: Array<Promise<OfferedCall>> = [];
  const startedAt = performance.now();
  const call = async (index: number): Promise<OfferedCall> => {
    const sentAt = performance.now();
    const code = await send(index).then(
      () => 'ok',
      (error: { code?: string }) => error.code ?? String(error),
    );
    return { code, sentMs: sentAt - startedAt, tookMs: performance.now() - sentAt };
  };
  for (let elapsed = 0; elapsed < ms; elapsed = performance.now() - startedAt) {
    while (calls.length < (elapsed / 1_000) * perSecond) calls.push(call(calls.length));
    await sleep(2);
  }
  return Promise.all(calls);
}

/** Blocks the event loop. */
export function burn(ms: number): void {
  for (const until = performance.now() + ms; performance.now() < until;);
}
