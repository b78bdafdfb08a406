import { describe, expect, it } from 'vitest';
import type { NameEvent, NamePhase } from '../../../../lib/kernel/registry/local-name.js';
import type { OwnRows } from '../../../../lib/kernel/registry/own-rows.js';
import { type Row, RowStatus, UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { rowContentOf } from '../../../../lib/protocol/row-content.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { rowOn } from './support/row.js';
import { TrackerNode } from './support/tracker-node.js';

const content = (status: RowStatus, fence = 1) => rowContentOf(rowOn('a', { status, fence }));

/** How to reach each phase: the row's initial status, followed by the events to apply. */
const WAY_TO: Record<NamePhase, [RowStatus, ...NameEvent[]]> = {
  claiming: [RowStatus.claiming],
  starting: [RowStatus.starting],
  restarting: [RowStatus.suspended, 'restart'],
  arriving: [RowStatus.prepared],
  running: [RowStatus.running],
  suspended: [RowStatus.suspended],
  fallingAsleep: [RowStatus.running, 'fallAsleep'],
  saving: [RowStatus.running, 'save'],
  ending: [RowStatus.running, 'end'],
  beingReplaced: [RowStatus.running, 'replace'],
  deleting: [RowStatus.running, 'end', 'delete'],
  gone: [RowStatus.starting, 'withdraw'],
};

/** Applies an event, and returns the name's resulting row. */
function apply(rows: OwnRows, row: Row, event: NameEvent): Row {
  if (event !== 'start' && event !== 'restart') rows.transition(row, event);
  else if (rows.can(row, event)) return rows.activate(row, event, content(row.status, row.fence + 1));
  return row;
}

function nameIn(phase: NamePhase): { rows: OwnRows; row: Row } {
  const { rows } = new TrackerNode('a', new ManualRuntime());
  const [status, ...events] = WAY_TO[phase];
  const tracked = rows.track(content(status));
  const row = events.reduce((before, event) => apply(rows, before, event), tracked);
  expect(rows.phaseOf(row)).toBe(phase);
  return { rows, row };
}

describe('the lifecycle phase that a node tracks for each name', () => {
  it.each<[NameEvent, NamePhase, NamePhase, string | undefined]>([
    ['start', 'claiming', 'starting', 'starting'],
    ['restart', 'claiming', 'restarting', 'starting'],
    ['restart', 'suspended', 'restarting', 'starting'],
    ['run', 'starting', 'running', 'running'],
    ['run', 'restarting', 'running', 'running'],
    ['abortStart', 'starting', 'gone', undefined],
    ['abortStart', 'restarting', 'suspended', 'parked'],
    ['withdraw', 'claiming', 'gone', undefined],
    ['withdraw', 'ending', 'gone', undefined],
    ['suspend', 'restarting', 'suspended', 'parked'],
    ['suspend', 'running', 'suspended', 'parked'],
    ['suspend', 'saving', 'suspended', 'parked'],
    ['fallAsleep', 'running', 'fallingAsleep', 'running'],
    ['sleep', 'fallingAsleep', 'gone', undefined],
    ['save', 'running', 'saving', 'running'],
    ['save', 'fallingAsleep', 'saving', 'running'],
    ['end', 'restarting', 'ending', 'starting'],
    ['end', 'suspended', 'ending', 'parked'],
    ['end', 'fallingAsleep', 'ending', 'running'],
    ['end', 'saving', 'ending', 'running'],
    ['delete', 'ending', 'deleting', 'running'],
    ['replace', 'running', 'beingReplaced', 'running'],
  ])('%s while %s: becomes %s, and other nodes see %s', (event, before, after, status) => {
    const { rows, row } = nameIn(before);
    expect(rows.phaseOf(apply(rows, row, event))).toBe(after);
    expect(rows.get(row.name)?.statusName).toBe(status);
  });

  it.each<[NameEvent, NamePhase]>([
    ['restart', 'running'],
    ['restart', 'ending'],
    ['run', 'suspended'],
    ['run', 'ending'],
    ['run', 'gone'],
    ['abortStart', 'running'],
    ['withdraw', 'running'],
    ['suspend', 'fallingAsleep'],
    ['suspend', 'ending'],
    ['fallAsleep', 'arriving'],
    ['fallAsleep', 'saving'],
    ['sleep', 'saving'],
    ['sleep', 'ending'],
    ['save', 'ending'],
    ['delete', 'beingReplaced'],
    ['suspend', 'deleting'],
    ['end', 'gone'],
  ])('%s while %s: is ignored', (event, phase) => {
    const { rows, row } = nameIn(phase);
    const { status } = row;
    expect(rows.can(row, event)).toBe(false);
    expect([rows.phaseOf(apply(rows, row, event)), row.status]).toEqual([phase, status]);
  });

  it("stays the same when the worker's row is replaced to renew its fencing token", () => {
    const { rows, row } = nameIn('ending');
    const renewed = rows.replace(row, content(RowStatus.running, 2));
    expect([rows.phaseOf(row), rows.phaseOf(renewed)]).toEqual(['gone', 'ending']);
  });

  it("isn't inherited by the name's next row", () => {
    const { rows, row } = nameIn('ending');
    rows.untrack(row, UntrackReason.ended);
    expect(rows.phaseOf(rows.track(content(RowStatus.running, 2)))).toBe('running');
  });
});

describe('the local bookkeeping for a name on this node', () => {
  it('lists a start as unacknowledged until the worker runs', () => {
    const { rows, row } = nameIn('starting');
    rows.requireAcks(row);
    expect(rows.unacknowledged()).toEqual([row]);
    rows.transition(row, 'run');
    expect(rows.unacknowledged()).toEqual([]);
  });

  it("keeps a starting worker's first stop or failure request until the request is read", () => {
    const { rows, row } = nameIn('restarting');
    rows.deferEnd(row, 'stopped');
    rows.deferEnd(row, { error: new Error('too late') });
    rows.transition(row, 'run');
    expect([rows.takeEndRequest(row), rows.takeEndRequest(row)]).toEqual(['stopped', undefined]);
  });

  it('keeps a pending stop or failure request when the fencing token is renewed', () => {
    const { rows, row } = nameIn('arriving');
    rows.deferEnd(row, 'stopped');
    const renewed = rows.replace(row, content(RowStatus.running, 2));
    expect([rows.takeEndRequest(row), rows.takeEndRequest(renewed)]).toEqual([undefined, 'stopped']);
  });

  it('drops a pending stop or failure request when a new activation starts', () => {
    const { rows, row } = nameIn('suspended');
    rows.deferEnd(row, 'stopped');
    expect(rows.takeEndRequest(apply(rows, row, 'restart'))).toBeUndefined();
  });
});
