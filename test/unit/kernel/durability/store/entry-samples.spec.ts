import { expect, it } from 'vitest';
import { EntryLog, recordBytesOf } from '../../../../../lib/common/entries/index.js';
import { runAtOnce } from '../../../../../lib/common/runtime/steps.js';
import { partialSaveOf, wholeSaveOf } from '../../../../../lib/kernel/durability/store/entry-samples.js';
import { encoded } from '../../../../e2e/stores/support/node-store.js';

const SAVES = 400;
const value = encoded('value');
const entryOf = (id: number) => ({ id, field: 'lines', key: undefined, value });

type Workload = (ids: number[], nextId: number) => { written?: number[]; deleted?: number[] };

it.each<[string, number, Workload]>([
  ['appends', 0, (_, id) => ({ written: [id] })],
  ['a short queue', 2, (ids, id) => ({ written: [id], deleted: ids.slice(0, 1) })],
  ['a long queue', 100, (ids, id) => ({ written: [id], deleted: ids.slice(0, 1) })],
  ['deletions from both ends', 700, (ids) => ({ deleted: [...ids.slice(0, 1), ...ids.slice(-1)] })],
  ['updates in turn', 100, (ids, id) => ({ written: [ids[id % ids.length]!] })],
  ['updates of all entries', 20, (ids) => ({ written: ids })],
])('names an untouched entry, and rarely searches the log, with %s', (_, size, workload) => {
  const log = new EntryLog();
  let ids = Array.from({ length: size }, (_id, at) => at + 1);
  for (const id of ids) log.put(entryOf(id));
  let { sample } = runAtOnce(wholeSaveOf(log.records));
  let searches = 0;
  for (let count = 1; count <= SAVES; count++) {
    const { position } = log;
    const { written = [], deleted = [] } = workload(ids, size + count);
    for (const id of written) log.put(entryOf(id));
    for (const id of deleted) log.delete(id);
    const untouched = ids.filter((id) => !written.includes(id) && !deleted.includes(id));
    ids = [...untouched, ...written].sort((a, b) => a - b);
    const liveBytes = ids.reduce((sum, id) => sum + recordBytesOf(entryOf(id)), 0);

    const steps = partialSaveOf(log.records, liveBytes, log.since(position)!, sample);
    let [step, work] = [steps.next(), 0];
    for (; !step.done; step = steps.next()) work++;
    if (work > 5 * (written.length + deleted.length)) searches++;
    ({ sample } = step.value);
    expect(untouched.length > 0 ? untouched : [undefined]).toContain(step.value.ifEntry);
  }
  expect(searches).toBeLessThan(5);
});
