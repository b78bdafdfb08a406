import { describe, expect, it } from 'vitest';
import type { RegistryEvent } from '../../../../lib/common/events/index.js';
import { RegistryIndex } from '../../../../lib/kernel/registry/registry-index.js';
import { RegistryWatch } from '../../../../lib/kernel/registry/registry-watch.js';
import { Row, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { content } from './support/tracker-node.js';
import type { RowContent } from '../../../../lib/protocol/row-content.js';

function make(): { index: RegistryIndex; listen: () => string[]; watch: RegistryWatch } {
  const watch = new RegistryWatch(
    (error) => {
      throw error;
    },
    () => false,
  );
  const index = new RegistryIndex({
    rowChanged: (name, visible, isVisibleChange) => isVisibleChange && watch.rowChanged(name, visible),
    rowHiding: (hidden) => watch.rowHiding(hidden),
    rowContested: () => undefined,
  });
  const listen = (): string[] => {
    const told: string[] = [];
    watch.listen(({ type, name, node, groups }: RegistryEvent) =>
      told.push([type, name, node, ...groups].join(' ')),
    );
    return told;
  };
  return { index, listen, watch };
}

function row(name: string, node: string, more: Partial<RowContent> = {}): Row {
  return new Row(content(name, more), node);
}

describe('a registry listener', () => {
  it('receives changes to names that were registered before it subscribed', () => {
    const { index, listen } = make();
    const [lamp, fan] = [row('lamp', 'a'), row('fan', 'a')];
    index.add(lamp);
    index.add(fan);
    const told = listen();
    index.reindex(lamp, () => lamp.update(RowStatus.running, ['hall']));
    index.remove(fan);
    expect(told).toEqual(['updated lamp a hall', 'unregistered fan a']);
  });

  it('receives a single update when a worker fails over', () => {
    const { index, listen } = make();
    const lamp = row('lamp', 'a');
    index.add(lamp);
    const told = listen();
    index.reindex(lamp, () => (lamp.orphaned = true));
    const heir = row('lamp', 'b', { status: RowStatus.starting });
    index.add(heir);
    index.remove(lamp);
    expect(told).toEqual([]);
    index.reindex(heir, () => heir.update(RowStatus.running, []));
    expect(told).toEqual(['updated lamp b']);
    index.remove(heir);
    expect(told).toEqual(['updated lamp b', 'unregistered lamp b']);
  });

  it('receives nothing if only rows hidden from lookups change', () => {
    const { index, listen } = make();
    const [first, second] = [row('lamp', 'a'), row('lamp', 'b')];
    index.add(first);
    const told = listen();
    index.reindex(first, () => first.update(RowStatus.running, first.groups));
    index.add(second);
    index.remove(second);
    expect(told).toEqual([]);
  });

  it('receives no unregistered event for a name that never appeared in lookups', () => {
    const { index, listen } = make();
    const asked = row('lamp', 'a', { status: RowStatus.starting });
    index.add(asked);
    const told = listen();
    index.remove(asked);
    expect(told).toEqual([]);
    index.add(row('fan', 'a'));
    expect(told).toEqual(['registered fan a']);
  });
});
