import { LastMessages } from '../../../../../lib/kernel/workers/revisions/last-messages.js';
import { describe, expect, it } from 'vitest';
import { UnserializableError } from '../../../../../lib/common/errors/index.js';
import { toStateBytes } from '../../../../../lib/common/payload/state-bytes.js';
import { DurableState } from '../../../../../lib/kernel/workers/revisions/durable-state.js';

/** Creates a `DurableState` for a single number. `story` records its callbacks and outgoing messages. */
function stateOf({ revision = 0, isSaved = true } = {}) {
  const story: string[] = [];
  /** Tasks scheduled for the end of the tick. */
  const tickTasks: Array<() => void> = [];
  const owner = {
    name: 'lamp',
    value: 1,
    time: 0,
    isStored: false,
    runsHandler: false,
    isMidHandler: false,
    now: () => owner.time,
    encodeFields() {
      if (Number.isNaN(owner.value)) throw new UnserializableError('total', 'is no number');
      return toStateBytes(Buffer.from([owner.value]));
    },
    restoreFields: ([value]: Uint8Array) => (owner.value = value ?? 0),
    stateChanged: () => void story.push(`revision ${state.revision}`),
    stateSaved: () => void story.push('all saved'),
    afterHandlers: (capture: () => void) => void tickTasks.push(capture),
  };
  const state: DurableState = new DurableState(owner, toStateBytes(Buffer.from([1])), revision, isSaved);
  /** Simulates a handler that casts, sets the value, and replies. */
  const handle = (value: number): void => {
    owner.runsHandler = true;
    state.sendWhenSaved((refusal) => story.push(`${refusal ? 'no cast' : 'cast'} ${value}`));
    owner.value = value;
    state.capture();
    owner.runsHandler = false;
    state.whenSaved(
      () => story.push(`answer ${value}`),
      () => story.push(`no answer ${value}`),
    );
  };
  /** Simulates a handler that sets the value and finishes, without ending the tick. */
  const endHandler = (value: number, atOnce = false): void => {
    owner.value = value;
    const outgoing = {
      send: () => void story.push(`answer ${value}`),
      fail: () => void story.push(`no answer ${value}`),
      rolledBack: (error: unknown) => void story.push((error as Error).name),
    };
    state.handlerEnded(outgoing, atOnce);
  };
  const endTick = (): void => tickTasks.splice(0).forEach((capture) => capture());
  return { owner, state, story, handle, endHandler, endTick };
}

describe('DurableState', () => {
  it('sends replies and casts in order once their revision is saved', () => {
    const { state, story, handle } = stateOf();
    handle(2);
    handle(2);
    handle(3);
    expect(story).toEqual(['revision 1', 'revision 2']);
    state.markSaved(1);
    expect(story.splice(0)).toEqual(['revision 1', 'revision 2', 'cast 2', 'answer 2', 'cast 2', 'answer 2']);
    state.markSaved(2);
    expect(story).toEqual(['cast 3', 'answer 3', 'all saved']);
  });

  it('creates one revision for all handlers that finish in the same tick', () => {
    const { state, story, endHandler, endTick } = stateOf();
    endHandler(2);
    endHandler(3);
    // Simulate a timer, which could have seen the handlers' changes.
    state.sendWhenSaved(() => story.push('cast'));
    expect([story, state.isSaved]).toEqual([[], false]);
    endTick();
    expect(story).toEqual(['revision 1']);
    state.markSaved(1);
    expect(story).toEqual(['revision 1', 'answer 2', 'answer 3', 'cast', 'all saved']);
  });

  it.each([false, true])(
    'reports the state as saved after a tick without changes (early capture: %s)',
    (isSaved) => {
      const { state, story, endHandler, endTick } = stateOf({ revision: 1 });
      endHandler(1);
      if (isSaved) state.capture();
      endTick();
      expect(story).toEqual(['answer 1', 'all saved']);
    },
  );

  it('reports a serialization error to every message in the tick', () => {
    const { owner, story, endHandler, endTick } = stateOf({ revision: 1 });
    endHandler(2);
    endHandler(NaN);
    endTick();
    expect(story.slice(0, 2)).toEqual(['UnserializableError', 'UnserializableError']);
    expect(owner.value).toBe(1);
  });

  it('fails only the offending message if the state is serialized after each handler', () => {
    const { state, story, endHandler } = stateOf();
    endHandler(2, true);
    endHandler(NaN, true);
    state.markSaved(1);
    expect(story).toEqual(['revision 1', 'UnserializableError', 'answer 2', 'answer NaN', 'all saved']);
  });

  it("doesn't count a running handler's casts toward the mailbox limit", () => {
    const { owner, state } = stateOf();
    owner.runsHandler = true;
    state.sendWhenSaved(() => undefined);
    expect(state.waitingCount).toBe(0);
  });

  it('records the time of the last save', () => {
    const { owner, state, handle } = stateOf();
    expect(state.lastSavedAt).toBeUndefined();
    handle(2);
    owner.time = 7;
    state.markSaved(1);
    owner.time = 9;
    state.markSaved(1);
    expect(state.lastSavedAt).toBe(7);
  });

  it('sends messages immediately if a handler changed nothing', () => {
    const { state, story, handle } = stateOf();
    handle(2);
    state.markSaved(1);
    story.length = 0;
    handle(2);
    expect(story).toEqual(['cast 2', 'answer 2']);
  });

  it('saves the initial state before exposing it', () => {
    const { state, story, handle } = stateOf();
    state.capture();
    expect(story).toEqual([]);
    handle(1);
    expect(story).toEqual(['revision 1']);
    state.markSaved(1);
    expect(story).toEqual(['revision 1', 'cast 1', 'answer 1', 'all saved']);
  });

  it("delays a new activation's messages until it has saved the restored state", () => {
    const { state, story, handle } = stateOf({ revision: 7, isSaved: false });
    handle(1);
    expect(story).toEqual([]);
    state.markSaved(7);
    expect(story).toEqual(['cast 1', 'answer 1', 'all saved']);
  });

  it('rolls back to the latest revision if serialization fails', () => {
    const { owner, state, handle } = stateOf();
    handle(5);
    owner.value = NaN;
    expect(() => state.capture()).toThrow(UnserializableError);
    expect([owner.value, state.revision]).toEqual([5, 1]);
  });

  it('is overdue only while a save has stalled for too long', () => {
    const { owner, state, handle } = stateOf();
    handle(2);
    owner.time = 100;
    handle(3);
    expect([state.isOverdue(100, 100), state.isOverdue(101, 100)]).toEqual([false, true]);
    state.markSaved(2);
    expect(state.isOverdue(1_000, 100)).toBe(false);
  });

  it.each([
    [false, ['no cast 2', 'no answer 2']],
    [true, ['cast 2', 'answer 2']],
  ])('sends unsaved replies and casts on close only if the registration ends (%s)', (ends, left) => {
    const { state, story, handle } = stateOf();
    handle(2);
    story.length = 0;
    state.close(ends ? new LastMessages(true) : undefined);
    expect(story).toEqual(left);
  });
});
