import { describe, expect, it } from 'vitest';
import { StateHistories } from '../harness/state-histories.js';

/** Returns an oracle that has seen one change, and a function that shows it more replies. */
function afterOneChange() {
  const states = new StateHistories(() => 0);
  const reply = (registration: string, ...tokens: string[]): void =>
    states.answered({ name: 'cart', registration, tokens });
  reply('first', 'a');
  return { states, reply };
}

describe('StateHistories', () => {
  it("reports a second registration that lacks the name's changes", () => {
    const { states, reply } = afterOneChange();
    states.handling('node', { name: 'cart', registration: 'second', tokens: [] });
    reply('second', 'b');
    expect(states.violations).toEqual([expect.stringMatching(/^P9/), expect.stringMatching(/^P10/)]);
  });

  it('allows one new history after an ending, and late replies from the old one', async () => {
    const { states, reply } = afterOneChange();
    await states.ending('cart', Promise.resolve(true));
    reply('second', 'b');
    reply('first', 'a', 'c');
    expect(states.violations).toEqual([]);
    reply('third', 'd');
    expect(states.violations).toHaveLength(1);
  });

  it('allows no new history after a request that ended nothing', async () => {
    const { states, reply } = afterOneChange();
    await states.ending('cart', Promise.resolve(false));
    reply('second', 'b');
    expect(states.violations).toHaveLength(1);
  });
});
