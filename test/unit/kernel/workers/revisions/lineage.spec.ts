import { describe, expect, it } from 'vitest';
import {
  compareLineages,
  lacksChange,
  OwnLineage,
  readLineage,
} from '../../../../../lib/kernel/workers/revisions/lineage.js';

/** The difference between two fencing tokens that are a day apart. */
const DAY = 86_400_000 * 1_024;

/** Returns an activation that has saved changes in these revisions. */
function activation(fence: number, from: OwnLineage | undefined, changes: number[], node = 'a'): OwnLineage {
  const lineage = new OwnLineage(fence, node, from?.current);
  for (const revision of changes) {
    lineage.revisionAdded(revision, true);
    lineage.revisionSaved(revision, 0);
    lineage.changeConfirmed();
  }
  return lineage;
}

describe('proof of a loss', () => {
  it("counts a reply as delivered only while its caller's link lasts", () => {
    const lineage = activation(10, undefined, [1, 2]);
    lineage.replySent(1, 'b', 500);
    const deliveredWith = (link: number | undefined) =>
      lineage.deliveredRevision({ linkedSince: () => link });
    expect([500, undefined, 900].map(deliveredWith)).toEqual([1, 0, 0]);
  });

  it("doesn't conclude that a full lineage lacks a change", () => {
    const first = activation(10, undefined, [1]);
    let last = first;
    for (let revision = 2; revision < 12; revision++) last = activation(DAY * revision, last, [revision]);
    expect(lacksChange(last.current, first.changeIn(1))).toBe(false);
    expect(lacksChange(activation(20, first, [2]).current, first.changeIn(1))).toBe(false);
    expect(lacksChange(activation(20, first, [2]).current, first.changeIn(2))).toBe(true);
  });
});

describe('comparing lineages', () => {
  const first = activation(10, undefined, [1, 2]);

  it('prefers the state that includes the other', () => {
    const successor = activation(20, first, [3]);
    expect(first.compare(successor.current)).toEqual({ keeps: 'other', isLoss: false });
    expect(successor.compare(first.current)).toEqual({ keeps: 'own', isLoss: false });
  });

  it('keeps its own state if the other has changed nothing', () => {
    expect(first.compare(activation(20, first, []).current)).toEqual({ keeps: 'own', isLoss: false });
    expect(first.compare(activation(5, undefined, []).current)).toEqual({ keeps: 'own', isLoss: false });
  });

  it('reports a loss and prefers the state that was created first', () => {
    const second = activation(20, undefined, [1, 2, 3]);
    expect(first.compare(second.current)).toEqual({ keeps: 'own', isLoss: true });
    expect(second.compare(first.current)).toEqual({ keeps: 'other', isLoss: true });
  });

  it('tells apart two activations with the same token', () => {
    const [one, other] = [activation(20, first, [3], 'b'), activation(20, first, [3, 4], 'c')];
    expect(one.compare(other.current)).toEqual({ keeps: 'own', isLoss: true });
  });

  it('ignores its own unsaved changes, even after a revision that changed nothing', () => {
    const paused = activation(10, undefined, [1]);
    const successor = activation(20, paused, [3]);
    paused.revisionAdded(2, false);
    paused.revisionAdded(3, true);
    paused.revisionSaved(2, 0);
    expect(paused.compare(successor.current)).toEqual({ keeps: 'other', isLoss: false });
    paused.revisionSaved(3, 0);
    expect(paused.compare(successor.current).isLoss).toBe(true);
  });

  it('gives up a saved change until its author is told, but never for an empty state', () => {
    const isolated = activation(10, undefined, [1]);
    const others = [activation(20, isolated, [3]).current, activation(20, undefined, [1]).current];
    const verdicts = () => others.map((other) => isolated.compare(other).keeps);
    isolated.revisionAdded(2, true);
    isolated.revisionSaved(2, 0);
    expect(verdicts()).toEqual(['other', 'own']);
    isolated.changeConfirmed();
    expect(verdicts()).toEqual(['own', 'own']);
  });

  it('prefers a state that has outgrown its lineage, but reports a possible loss', () => {
    let last = first;
    for (let count = 1; count <= 9; count++) last = activation(DAY * count, last, [2 + count]);
    expect(last.current.entries).toHaveLength(9);
    expect(first.compare(last.current)).toEqual({ keeps: 'other', isLoss: true });
  });

  it("remembers a day's activations, up to a limit", () => {
    let last = first;
    for (let count = 1; count <= 128; count++) last = activation(9 * DAY + count, last, [2 + count]);
    expect(first.compare(readLineage(last.textAt(130, false), 130))).toEqual({
      keeps: 'other',
      isLoss: false,
    });
    expect(activation(9 * DAY + 200, last, []).current.entries).toHaveLength(128);
    expect(activation(11 * DAY, last, []).current.entries).toHaveLength(8);
  });

  it('includes a state that it has absorbed', () => {
    const [own, other] = [activation(20, first, [3]), activation(30, first, [3, 4])];
    own.absorb(other.current);
    expect(own.compare(other.current)).toEqual({ keeps: 'own', isLoss: false });
    expect(other.compare(own.current)).toEqual({ keeps: 'other', isLoss: false });
  });
});

describe('a saved lineage', () => {
  const lineage = activation(20, activation(10, undefined, [1]), [2], 'nöde@host:1');

  it('is read as it was written', () => {
    expect(readLineage(lineage.textAt(5, false), 5)).toEqual(lineage.current);
  });

  it('exposes the changes of a release that only preserves it', () => {
    const changed = readLineage(lineage.textAt(2, false), 4);
    expect(compareLineages(lineage.current, changed)).toEqual({ keeps: 'other', isLoss: false });
  });
});
