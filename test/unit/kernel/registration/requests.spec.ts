import { describe, expect, it } from 'vitest';
import { sendResponse } from '../../../../lib/kernel/registration/requests.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { FrameEncoder } from '../../../../lib/protocol/codec/frame-codec.js';
import type { Frame } from '../../../../lib/protocol/frame.js';
import { SMALL_REPLY_BYTES } from '../../../../lib/transport/tcp/tcp-limits.js';

describe('a registration reply', () => {
  it('stays small enough for a congested link, even if the worker has large arguments and many groups', () => {
    const row = new Row(
      {
        name: 'n'.repeat(1024),
        type: 't'.repeat(1024),
        args: new Uint8Array(64 * 1024),
        fence: 2 ** 52,
        registration: 'r-1',
        groups: Array.from({ length: 1_000 }, (_, index) => `group-${index}`),
        status: RowStatus.running,
        flags: 0,
      },
      'node',
    );
    const sent: Frame[] = [];
    const parts = {
      logPublisher: { log: { whenFlushed: (task: () => void) => task() } },
      transport: {
        send(_to: string, frame: Frame) {
          sent.push(frame);
          return 'queued';
        },
      },
    } as unknown as Parameters<typeof sendResponse>[0];
    sendResponse(parts, 'asker', 7, { outcome: 'ok', row });
    const { head } = new FrameEncoder().encode(sent[0]!);
    expect(head.length).toBeLessThan(SMALL_REPLY_BYTES);
    expect(sent[0]).toMatchObject({
      id: 7,
      outcome: 'ok',
      node: 'node',
      row: { name: row.name, type: row.type },
    });
  });
});
