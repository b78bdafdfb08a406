import { describe, expect, it } from 'vitest';
import {
  changed,
  type SavedTask,
  type TaskData,
} from '../../../../../lib/kernel/workers/tasks/saved-task.js';
import { mergedTasks, type TaskSide } from '../../../../../lib/kernel/workers/tasks/task-merge.js';
import { plainTask } from '../support/plain-task.js';

/** Parses a change such as `a7`, which is revision 7 of activation `a`. */
const changeOf = (text: string) => ({ activation: text[0]!, revision: Number(text.slice(1)) });
/** Returns a task that is named after the change that started it. */
const taskOf = (id: string, changes: Partial<TaskData> = {}): SavedTask =>
  plainTask({ id, origin: changeOf(id), ...changes }, undefined, id);
const sideOf = (lineage: string, ...tasks: SavedTask[]): TaskSide => ({
  lineage: { createdAt: 1, entries: lineage.split(' ').map(changeOf) },
  tasks,
});
const keysOf = (tasks: readonly SavedTask[]): string[] => [...new Set(tasks.map(({ key }) => key))].sort();
const step = { kind: 'step', name: 'pay' } as const;

describe('if the states forked at revision 5', () => {
  const own = sideOf('a7', taskOf('a1'), taskOf('a3'), taskOf('a6'));
  const other = sideOf('a5 b9', taskOf('a2'), taskOf('a3', { steps: [step] }), taskOf('b8'));

  it('keeps the new tasks and the progress of both sides, and no task that either has finished', () => {
    const merged = mergedTasks(own, other, true);
    expect(keysOf(merged)).toEqual(['a3', 'a6', 'b8']);
    expect(merged.findLast(({ key }) => key === 'a3')!.data.steps).toEqual([step]);
  });

  it("takes only the other side's new tasks if its fields are discarded", () => {
    const merged = mergedTasks(own, other, false);
    expect(keysOf(merged)).toEqual(['a1', 'a3', 'a6', 'b8']);
    expect(merged.findLast(({ key }) => key === 'a3')!.data.steps).toEqual([]);
  });
});

it('wakes the longer journal for a notification that only the shorter one has', () => {
  const waiting = changed(
    taskOf('a1'),
    { steps: [step], waiting: { kind: 'wait', name: 'go', until: 900 } },
    900,
  );
  const inbox = [{ name: 'go', value: true }];
  const merged = mergedTasks(sideOf('a7', taskOf('a1', { inbox })), sideOf('a5 b9', waiting), true);
  expect(merged).toMatchObject([{ due: new Date(0), data: { steps: [step], inbox } }]);
});

it('drops a finished task that is older than both lineages, but not one that the other side has outrun', () => {
  const old = sideOf('b2 c3 d4 e5 f6 g7 h8 i10', taskOf('a1'));
  expect(mergedTasks(old, sideOf('c3 d4 e5 f6 g7 h8 i9 j12'), true)).toEqual([]);
  const outrun = sideOf('a2', taskOf('a2'));
  expect(keysOf(mergedTasks(outrun, sideOf('b3 c4 d5 e6 f7 g8 h9 i10'), true))).toEqual(['a2']);
});

it("drops a finished task whose origin has just left the other side's lineage", () => {
  const paused = sideOf('a1 b2 c3 d4 e5 f6 g7 h8', taskOf('a1'), taskOf('h8'));
  expect(keysOf(mergedTasks(paused, sideOf('b2 c3 d4 e5 f6 g7 h7 i9'), true))).toEqual(['h8']);
});

it("keeps a task whose start is its activation's first change, and isn't in a full lineage yet", () => {
  const paused = sideOf('a1 b2 c3 d4 e5 f6 g7 h8', taskOf('i9'));
  expect(keysOf(mergedTasks(paused, sideOf('b2 c3 d4 e5 f6 g7 h8 j12'), true))).toEqual(['i9']);
});

it('drops a finished task that was started by an activation with no entry of its own', () => {
  expect(mergedTasks(sideOf('b4', taskOf('a1')), sideOf('b3 c5'), true)).toEqual([]);
});

it('keeps a task that an earlier merge has brought from a third state', () => {
  const merged = sideOf('c3 d4 e5 f6 g7 x9 h8 i20', taskOf('x9'));
  expect(keysOf(mergedTasks(merged, sideOf('c3 d4 e5 f6 g7 h8 i15 y16'), true))).toEqual(['x9']);
});

describe('if only one side has aborted a task', () => {
  const ending = { status: 'aborted', reason: 'timeout' } as const;
  const undoing = taskOf('a1', { ending, isUndoing: true });
  const committed = taskOf('a1', { steps: [step], isCommitted: true });

  it('aborts the longer journal', () => {
    const [own, other] = [
      sideOf('a7', taskOf('a1', { ending })),
      sideOf('a5 b9', taskOf('a1', { steps: [step] })),
    ];
    expect(mergedTasks(own, other, true)).toMatchObject([{ data: { ending, steps: [{}, step] } }]);
  });

  it.each([
    ['abort', [undoing], committed],
    ['commit', [committed], undoing],
    ['completion', [], undoing],
  ])("ignores an outdated activation's unsaved %s", (_, outdated, current) => {
    const other = { ...sideOf('a5 b9', current), includesOther: true };
    expect(mergedTasks(sideOf('a6', ...outdated), other, true).at(-1)).toBe(current);
  });
});

it('keeps one notification per name', () => {
  const ahead = taskOf('a1', { steps: [step], inbox: [{ name: 'go', value: 1 }] });
  const behind = taskOf('a1', { inbox: ['go', 'pay'].map((name) => ({ name, value: 2 })) });
  expect(mergedTasks(sideOf('a7', ahead), sideOf('a5 b9', behind), true).at(-1)!.data.inbox).toEqual([
    { name: 'go', value: 1 },
    { name: 'pay', value: 2 },
  ]);
});

it('prefers a kept outcome to a longer journal', () => {
  const finished = taskOf('a1', { outcome: { status: 'completed', value: 1 } });
  const running = taskOf('a1', { steps: [step] });
  expect(mergedTasks(sideOf('a7', finished), sideOf('a5 b9', running), true)).toEqual([finished]);
  expect(mergedTasks(sideOf('a7', running), sideOf('a5 b9', finished), true)).toEqual([finished]);
});
