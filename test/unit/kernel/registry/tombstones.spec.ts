import { describe, expect, it } from 'vitest';
import { Tombstones } from '../../../../lib/kernel/registry/tombstones.js';

/** The number of tombstones that the protocol guarantees to retain. */
const PROMISED = 65_536;

describe('tombstones', () => {
  it('are kept for the last 65,536 ended registrations', () => {
    const tombstones = new Tombstones();
    for (let i = 0; i < PROMISED + 10; i++) tombstones.add('name', `r${i}`);
    expect(tombstones.has('r9')).toBe(false);
    expect(tombstones.has('r10')).toBe(true);
    expect(tombstones.has(`r${PROMISED + 9}`)).toBe(true);
  });

  it('are kept once per registration', () => {
    const tombstones = new Tombstones();
    for (let i = 0; i < PROMISED; i++) tombstones.add('name', `r${i}`);
    for (let i = 0; i < 100; i++) tombstones.add('name', 'r5');
    expect(tombstones.has('r0')).toBe(true);
  });

  it('of expired workers evict only each other, here and on a joining node', () => {
    const tombstones = new Tombstones();
    tombstones.add('room', 'unregistered');
    for (let i = 0; i <= PROMISED; i++) tombstones.addExpired('cart', `r${i}`);
    expect(['unregistered', 'r0', 'r1'].map((ended) => tombstones.has(ended))).toEqual([true, false, true]);
    const frames = [...tombstones.frames()];
    expect(frames.pop()).toMatchObject({ registrations: [['room', 'unregistered']], areExpired: false });
    expect(frames.flatMap((frame) => (frame.areExpired ? frame.registrations : []))).toHaveLength(PROMISED);
  });

  it.each([3, PROMISED, PROMISED + 10])(
    'are all sent, oldest first, after %i registrations have ended',
    (ends) => {
      const tombstones = new Tombstones();
      for (let i = 0; i < ends; i++) tombstones.add(`n${i}`, `r${i}`);
      const sent = [...tombstones.frames()].flatMap(({ registrations }) => registrations);
      expect(sent).toHaveLength(Math.min(ends, PROMISED));
      expect(sent[0]).toEqual([`n${ends - sent.length}`, `r${ends - sent.length}`]);
      expect(sent.at(-1)).toEqual([`n${ends - 1}`, `r${ends - 1}`]);
    },
  );
});
