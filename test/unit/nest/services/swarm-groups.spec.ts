import { describe, expect, it, vi } from 'vitest';
import { InvalidNameError, NotStartedError } from '../../../../lib/common/errors/index.js';
import { row, servicesOver } from './fake-kernel.js';

describe('SwarmGroups', () => {
  it('joins and leaves by name and by ref', async () => {
    const { groups, refs, kernel } = servicesOver([]).start();
    await groups.join('g', 'a');
    await groups.leave('g', refs.of({ name: 'b', type: 'Device' }));
    expect(kernel.joinGroup).toHaveBeenCalledWith('g', 'a', undefined);
    expect(kernel.leaveGroup).toHaveBeenCalledWith('g', 'b', undefined);
  });

  it.each(['join', 'leave'] as const)('logs a failed %s() only if nothing awaits it', async (change) => {
    const fail = () => Promise.reject(new Error('no quorum'));
    const { groups, holder } = servicesOver([], { joinGroup: fail, leaveGroup: fail }).start();
    const logged = vi.spyOn(holder.logger, 'error').mockReturnValue();
    void groups[change]('g', 'a');
    await expect(async () => await groups[change]('', 'a')).rejects.toThrow(InvalidNameError);
    await expect(groups[change]('g', 'a')).rejects.toThrow('no quorum');
    expect(logged.mock.calls).toEqual([
      [`SwarmGroups.${change}() failed, and nothing awaited it: no quorum`],
    ]);
  });

  it('lists groups and members, and publishes messages', () => {
    const { groups, kernel } = servicesOver([row('a')]).start();
    expect(groups.members('g').map(({ name }) => name)).toEqual(['a']);
    expect(groups.groups()).toEqual(['g']);
    expect(groups.publish('g', 'p', 1)).toBe(3);
    expect(kernel.publish).toHaveBeenCalledWith('g', 'p', 1, undefined);
  });

  it('omits failures and undefined from multiCall, but not from multiCallSettled', async () => {
    const multiCall = vi.fn(async () => [
      { row: row('a'), value: 1 },
      { row: row('b'), value: undefined },
      { row: row('c'), error: new Error('no') },
      { row: row('d'), value: null },
      { row: row('e'), value: 0 },
    ]);
    const { groups } = servicesOver([], { multiCall }).start();
    expect(await groups.multiCall('g', 'p', 1)).toEqual([1, null, 0]);
    const outcomes = await groups.multiCallSettled('g', 'p', 1, { timeoutMs: 7 });
    expect(outcomes.map(({ member, error, value }) => [member.name, error?.message ?? value])).toEqual([
      ['a', 1],
      ['b', undefined],
      ['c', 'no'],
      ['d', null],
      ['e', 0],
    ]);
    expect(multiCall).toHaveBeenLastCalledWith('g', { pattern: 'p', data: 1, timeoutMs: 7, chain: [] });
  });

  it('sends through a ref that was created before the node started', async () => {
    abstract class Lamp {
      abstract dim(level: number): number;
    }
    const multiCall = vi.fn(async () => [{ row: row('a'), value: 1 }]);
    const services = servicesOver([row('a')], { multiCall });
    const lamps = services.groups.ref('g', Lamp);
    const { kernel } = services.start();
    expect(lamps.members()).toMatchObject([{ name: 'a' }]);
    expect(lamps.publish('dim', 1)).toBe(3);
    expect(kernel.publish).toHaveBeenCalledWith('g', 'dim', 1, undefined);
    expect(await lamps.multiCall('dim', 2, { timeoutMs: 7 })).toEqual([1]);
    expect(await lamps.multiCallSettled('dim', 2, { timeoutMs: 7 })).toMatchObject([{ value: 1 }]);
    const call = ['g', { pattern: 'dim', data: 2, timeoutMs: 7, chain: [] }];
    expect(multiCall.mock.calls).toEqual([call, call]);
  });

  it('rejects invalid names, and any use before the node has started', async () => {
    const { groups } = servicesOver([]).start();
    await expect(groups.join('', 'a')).rejects.toThrow(InvalidNameError);
    await expect(groups.leave('g', '')).rejects.toThrow(InvalidNameError);
    await expect(groups.multiCall('g', '')).rejects.toThrow(InvalidNameError);
    expect(() => groups.members('')).toThrow(InvalidNameError);
    expect(() => groups.publish('', 'p')).toThrow(InvalidNameError);
    expect(() => groups.publish('g', '')).toThrow(InvalidNameError);
    const early = servicesOver([]).groups;
    await expect(early.join('g', 'a')).rejects.toThrow(NotStartedError);
    await expect(early.multiCallSettled('g', 'a')).rejects.toThrow(NotStartedError);
    expect(() => early.groups()).toThrow(NotStartedError);
  });
});
