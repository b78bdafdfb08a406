import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../lib/common/runtime/virtual-runtime.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { RowTable } from '../../../../lib/kernel/registry/row-table.js';
import { content } from './support/tracker-node.js';

describe('RowTable', () => {
  it('keeps its counts by type and status correct through random changes', () => {
    const random = seededRandom(3);
    const below = (count: number): number => Math.floor(random() * count);
    const table = new RowTable('a', 1);
    for (let step = 0; step < 2_000; step++) {
      const name = `name-${below(20)}`;
      const status = below(5) as RowStatus;
      const row = table.get(name);
      if (!row || step % 3 === 0)
        table.put(new Row(content(name, { status, type: `type-${below(3)}` }), 'a'));
      else if (step % 3 === 1) table.update(row, status, row.groups);
      else table.delete(name);
      const rows = [...table.values()];
      for (const each of Object.values(RowStatus)) {
        const inStatus = rows.filter((one) => one.status === each);
        expect(table.count(each)).toBe(inStatus.length);
        for (const type of ['type-0', 'type-1', 'type-2', 'type-3'])
          expect(table.count(each, type)).toBe(inStatus.filter((one) => one.type === type).length);
      }
    }
  });
});
