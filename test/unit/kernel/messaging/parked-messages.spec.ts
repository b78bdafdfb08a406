import { describe, expect, it } from 'vitest';
import {
  type MailboxFullError,
  type SwarmError,
  WorkerNotFoundError,
} from '../../../../lib/common/errors/index.js';
import { timeoutError } from '../../../../lib/kernel/messaging/call-timeout.js';
import { ParkedMessages } from '../../../../lib/kernel/messaging/parked-messages.js';
import type { Message } from '../../../../lib/kernel/workers/mailbox/message.js';
import { Envelope } from '../../../../lib/protocol/envelope.js';
import { messageOf, type MessageFields } from '../workers/support/message.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';

const LARGE = new Uint8Array(64 * 1024 * 1024);
const DEADLINE = 1_000;

function make() {
  const runtime = new ManualRuntime();
  const routed: Message[] = [];
  const parked = new ParkedMessages(runtime, (message) => void routed.push(message));
  const refused: SwarmError[] = [];
  const park = (more: MessageFields = {}, isRerouted = false): void => {
    const reply: MessageFields['reply'] = (error) => void refused.push(error!);
    const message = messageOf({ body: { bytes: LARGE }, deadline: DEADLINE, reply, ...more });
    message.isRerouted = isRerouted;
    parked.park(message);
  };
  return { runtime, parked, park, routed, refused };
}

describe('parked messages', () => {
  it('are limited to 256 MiB', () => {
    const { parked, park, refused } = make();
    for (const name of ['a', 'b', 'c', 'd']) park({ name });
    expect(refused).toEqual([]);
    park({ body: { bytes: new Uint8Array(1) } });
    expect(parked.size).toBe(4);
    expect(refused).toMatchObject([
      { code: 'ERR_SWARM_MAILBOX_FULL', workerName: 'lamp', limit: 268_435_456 },
    ]);
    expect((refused[0] as MailboxFullError).message).toContain(
      '268435456 bytes are already queued on this node',
    );
    park({ body: { bytes: new Uint8Array(0) } });
    expect(parked.size, 'what has no bytes finds room').toBe(5);
  });

  it('count their envelopes toward the limit', () => {
    const { parked, park, refused } = make();
    for (const name of ['a', 'b', 'c', 'd']) park({ name });
    park({ body: { value: 1 }, envelope: new Envelope('r') });
    expect([parked.size, refused]).toMatchObject([4, [{ code: 'ERR_SWARM_MAILBOX_FULL' }]]);
  });

  it("free their memory when they're sent, time out, or fail", () => {
    const { runtime, parked, park, routed, refused } = make();
    for (const name of ['a', 'b', 'c', 'd']) park({ name });
    parked.retry('a');
    runtime.pass(1);
    expect(routed).toHaveLength(1);
    park();
    expect(refused).toEqual([]);
    runtime.pass(DEADLINE);
    expect(refused.map(({ code }) => code)).toEqual(Array(4).fill('ERR_SWARM_CALL_TIMEOUT'));
    for (let round = 0; round < 4; round++) park({ deadline: 2 * DEADLINE });
    parked.close(() => timeoutError(routed[0]!));
    for (let round = 0; round < 4; round++) park({ deadline: 2 * DEADLINE });
    expect(parked.size).toBe(4);
    expect(refused.some(({ code }) => code === 'ERR_SWARM_MAILBOX_FULL')).toBe(false);
  });

  it('count a payload shared by group members once', () => {
    const { runtime, parked, park, refused } = make();
    const body = { bytes: LARGE, isShared: true };
    for (let member = 0; member < 10; member++) park({ name: `m${member}`, body });
    for (const name of ['a', 'b', 'c']) park({ name });
    expect([parked.size, refused]).toEqual([13, []]);
    park();
    expect(refused).toMatchObject([{ code: 'ERR_SWARM_MAILBOX_FULL' }]);
    runtime.pass(DEADLINE);
    for (let round = 0; round < 4; round++) park({ deadline: 2 * DEADLINE });
    expect(parked.size).toBe(4);
  });

  it('are exempt from the size limit if they were rerouted from a mailbox', () => {
    const { parked, park, refused } = make();
    for (let round = 0; round < 6; round++) park({}, true);
    for (let round = 0; round < 4; round++) park();
    expect([parked.size, refused]).toEqual([10, []]);
  });

  it('are failed by refuse() based on when they were parked, not on their deadlines', () => {
    const { runtime, parked, park, refused } = make();
    park();
    park({ deadline: 60_000 });
    park({ name: 'other' });
    runtime.pass(1);
    park();
    parked.refuse(
      'lamp',
      ({ since }) => since <= 0,
      () => new WorkerNotFoundError('lamp'),
    );
    runtime.pass(0);
    expect(refused.map(({ code }) => code)).toEqual(Array(2).fill('ERR_SWARM_WORKER_NOT_FOUND'));
    expect(parked.size).toBe(2);
  });
});
