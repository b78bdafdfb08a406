import { MAX_PRESENCE_BYTES, PRESENCE_BATCH_MS } from '../common/presence/presence-limits.js';
import { SwarmClientError } from './client.error.js';
import type { RemoteSeat } from './client.interface.js';
import { encode, MAX_REQUEST_DEPTH } from './codec.js';
import { tooLarge } from './protocol.js';
import { exceeds, type Session } from './session.js';

/** Enters a worker's presence. The request always holds the latest data, so a reconnect repeats that. */
export function enter(sessionOf: () => Session, initial: unknown): RemoteSeat {
  const first = encodeData(initial);
  const session = sessionOf();
  let end!: (error?: SwarmClientError) => void;
  const ended = new Promise<SwarmClientError | undefined>((resolve) => (end = resolve));
  const request = session.start({
    kind: 'enter',
    name: '',
    data: first,
    item: (id) => session.ownMembers.add(id),
    end,
  });
  let hasChanged = false;
  let isThrottled = false;
  const flush = (): void => {
    isThrottled = hasChanged;
    if (!hasChanged) return;
    hasChanged = false;
    session.sendFor(request, `["update",${request.id},${request.data}]`);
    setTimeout(flush, PRESENCE_BATCH_MS);
  };
  return {
    update(data) {
      const text = encodeData(data);
      if (text === request.data) return;
      request.data = text;
      hasChanged = true;
      if (!isThrottled) flush();
    },
    leave() {
      session.cancel(request);
      end();
    },
    ended,
  };
}

function encodeData(data: unknown): string {
  const text = encode(data, MAX_REQUEST_DEPTH);
  if (exceeds(text, MAX_PRESENCE_BYTES)) throw new SwarmClientError(tooLarge(MAX_PRESENCE_BYTES));
  return text;
}
