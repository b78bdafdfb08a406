import type { SwarmClientError } from './client.error.js';
import { STREAM_CREDIT } from './protocol.js';
import type { Session } from './session.js';

/** Reads a stream. The gateway sends more items only as the loop takes them, which bounds the queue. */
export async function* readStream(
  sessionOf: () => Session,
  name: string,
  data: string,
): AsyncIterable<unknown> {
  const session = sessionOf();
  const queue: unknown[] = [];
  let ending: { readonly error: SwarmClientError | undefined } | undefined;
  let wake: (() => void) | undefined;
  const request = session.start({
    kind: 'stream',
    name,
    data,
    item(item) {
      queue.push(item);
      wake?.();
    },
    end(error) {
      ending = { error };
      wake?.();
    },
  });
  try {
    for (let taken = 1; ; taken++) {
      if (queue.length === 0 && !ending) await new Promise<void>((resolve) => (wake = resolve));
      if (queue.length === 0) break;
      if (taken % STREAM_CREDIT === 0) session.sendFor(request, ['more', request.id]);
      yield queue.shift();
    }
    if (ending?.error) throw ending.error;
  } finally {
    session.cancel(request);
  }
}
