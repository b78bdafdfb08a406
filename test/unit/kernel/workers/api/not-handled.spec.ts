import { describe, expect, it } from 'vitest';
import { NodeUnavailableError, type SwarmError } from '../../../../../lib/common/errors/index.js';
import { NotHandledError, wasNotHandled } from '../../../../../lib/kernel/workers/api/not-handled.error.js';
import { hostOf } from '../support/host.js';

/** Sends a call to `lamp`, and resolves to its error. */
async function errorOf({ send, scheduler }: ReturnType<typeof hostOf>): Promise<SwarmError | undefined> {
  let failure: SwarmError | undefined;
  send('ask', { reply: (error) => void (failure = error) });
  await scheduler.advance(0);
  return failure;
}

describe('a call', () => {
  it.each([
    ['is stopping', () => new Promise<void>(() => undefined)],
    ['has stopped', () => undefined],
  ])('fails as not handled if its worker %s', async (_, die) => {
    const node = hostOf({ die }, { ask: () => 'never' });
    await node.start();
    node.host.stop('lamp', 'moved');
    await node.scheduler.advance(0);
    const error = await errorOf(node);
    expect(error).toBeInstanceOf(NotHandledError);
    expect(error?.constructor).toBe(NodeUnavailableError);
  });

  it('counts as handled if its handler throws a NotHandledError from a nested call', async () => {
    const node = hostOf({}, { ask: () => Promise.reject(new NotHandledError('b@h:2', 'it has stopped')) });
    await node.start();
    const error = await errorOf(node);
    expect(error).toMatchObject({ status: 503, remote: { name: 'NodeUnavailableError' } });
    expect(wasNotHandled(error)).toBe(false);
  });
});
