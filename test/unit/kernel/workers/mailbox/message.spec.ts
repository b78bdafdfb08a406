import { describe, expect, it } from 'vitest';
import { WorkerNotFoundError } from '../../../../../lib/common/errors/index.js';
import type { Message, MessageKeeper } from '../../../../../lib/kernel/workers/mailbox/message.js';
import { messageOf } from '../support/message.js';

/** Gives a message a keeper that records its callbacks. */
function holderOf(message: Message): { keeper: MessageKeeper; told: string[] } {
  const told: string[] = [];
  const keeper = {
    messageDue: ({ name }: Message) => void told.push(`${name} is due`),
    releaseMessage: ({ name, keeper: next }: Message) => void told.push(`${name} is released to ${next}`),
  };
  message.keeper = keeper;
  return { keeper, told };
}

describe('a message', () => {
  it('delivers only its first reply', () => {
    const replies: unknown[] = [];
    const reply = (...outcome: unknown[]): void => void replies.push(outcome);
    const message = messageOf({ reply });
    expect(message.isAnswered).toBe(false);
    const answer = { value: 1 };
    message.reply(undefined, answer, 5);
    message.reply(new WorkerNotFoundError('lamp'));
    expect([message.isAnswered, replies]).toEqual([true, [[undefined, answer, 5]]]);
  });

  it('is released once by the component that holds it, before the sender gets the reply', () => {
    const message = messageOf({ reply: () => void told.push('answered') });
    const { told } = holderOf(message);
    message.due();
    message.reply(undefined);
    message.reply(undefined);
    message.release();
    message.due();
    expect(told).toEqual(['lamp is due', 'lamp is released to undefined', 'answered']);
  });

  it('drops its reference to the sender after replying', () => {
    const message = messageOf();
    message.reply(undefined);
    expect(message).toMatchObject({ keeper: undefined, replyTo: undefined });
  });

  it("resets its routing state when it leaves a stopped worker's mailbox", () => {
    const message = messageOf({ kind: 'cast' });
    const { told } = holderOf(message);
    Object.assign(message, { hops: 4, hasBackedOff: true });
    message.leaveMailbox(1_000);
    expect(told).toEqual(['lamp is released to undefined']);
    expect(message).toMatchObject({ deadline: 1_000, hops: 0, hasBackedOff: false, isRerouted: true });
  });
});
