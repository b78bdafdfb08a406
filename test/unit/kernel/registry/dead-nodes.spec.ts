import { describe, expect, it } from 'vitest';
import { DeadNode, DeadNodes } from '../../../../lib/kernel/registry/dead-nodes.js';
import { RowTable } from '../../../../lib/kernel/registry/row-table.js';

const DEAD = 'dead@h:7';
/** More finished dead nodes than `DeadNodes` remembers. */
const MANY = 5_000;

function deadNode(incarnation: number, seq: number): DeadNode {
  const table = new RowTable(DEAD, incarnation);
  table.seq = seq;
  return new DeadNode(table);
}

describe('dead nodes', () => {
  it('keep their highest log position after their rows are gone', () => {
    const nodes = new DeadNodes();
    expect(nodes.logPositionOf(DEAD, 1)).toBe(0);
    const dead = nodes.add(deadNode(1, 5));
    expect([nodes.logPositionOf(DEAD, 1), nodes.logPositionOf(DEAD, 2)]).toEqual([5, 0]);
    nodes.finish(dead);
    expect([nodes.size, nodes.has(dead), nodes.logPositionOf(DEAD, 1)]).toEqual([0, false, 5]);
    // A survivor with a lower log position reports the node again.
    nodes.finish(nodes.add(deadNode(1, 3)));
    expect(nodes.logPositionOf(DEAD, 1)).toBe(5);
    expect(nodes.getOrEmpty(DEAD, 1).table.seq).toBe(5);
  });

  it('are only added by `getOrAdd` and `add`', () => {
    const nodes = new DeadNodes();
    expect(nodes.has(nodes.getOrEmpty(DEAD, 1))).toBe(false);
    const held = nodes.getOrAdd(DEAD, 1);
    expect(nodes.getOrEmpty(DEAD, 1)).toBe(held);
    expect([...nodes.all()]).toEqual([held]);
    nodes.add(deadNode(1, 0));
    expect(nodes.has(held), 'the node went down again').toBe(false);
    nodes.delete(held);
    expect(nodes.size).toBe(0);
  });

  it('are evicted once there are too many', () => {
    const nodes = new DeadNodes();
    for (let incarnation = 1; incarnation <= MANY; incarnation++) nodes.finish(deadNode(incarnation, 1));
    expect([nodes.logPositionOf(DEAD, 1), nodes.logPositionOf(DEAD, MANY)]).toEqual([0, 1]);
  });
});
