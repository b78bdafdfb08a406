// Each release stores group members, and another build finds them after a full cluster restart, without a call by name.
import { Inject } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import type { SwarmGroups, WorkerContext } from '../../lib/index.js';
import { MAX_SCANNED_ROWS } from '../../lib/stores/index.js';
import { restartsOf } from './support/restarts.js';
import { deploysSince } from './support/stores.js';

const MEMBERS = ['member-1', 'member-2'];

async function lamps() {
  let groups: SwarmGroups;
  const restarts = await restartsOf((library) => {
    @library.SwarmWorker({ type: 'Lamp' })
    class Lamp {
      @library.SwarmState() private name = '';

      async onWorkerStart(worker: WorkerContext): Promise<void> {
        if (this.name !== '') return;
        if (MEMBERS.includes(worker.name)) await worker.join('floor');
        this.name = worker.name;
      }

      @MessagePattern('name')
      read(): string {
        return this.name;
      }
    }

    class Floor {
      constructor(@Inject(library.SwarmGroups) injected: SwarmGroups) {
        groups = injected;
      }
    }
    return [Lamp, Floor];
  });
  const callFloor = async () => ((await groups.multiCall('floor', 'name')) as string[]).sort();
  return { ...restarts, callFloor };
}

it.each(deploysSince('0.2.0'))('stores members on %s that %s calls', async (writer, reader) => {
  const { restart, callFloor } = await lamps();
  const before = await restart(writer);
  for (const name of [...MEMBERS, 'other']) await before.ref(name, 'Lamp').call('name');

  const swarm = await restart(reader);
  expect(await callFloor()).toEqual(MEMBERS);
  expect(swarm.whereis('other')).toBeUndefined();
});

it.each(deploysSince('0.7.0'))('marks members on %s that %s finds without a scan', async (writer, reader) => {
  const { restart, callFloor, database } = await lamps();
  const before = await restart(writer);
  // These come first, and fill the one page that is always scanned.
  const others = Array.from({ length: MAX_SCANNED_ROWS }, (_, index) => `lamp-${index}`);
  await Promise.all([...others, ...MEMBERS].map((name) => before.ref(name, 'Lamp').call('name')));
  await restart(writer);
  const scans = database.prepare(
    "select state from swarm_workers where cluster = '@roster:shop' and name = 'groups'",
  );
  await expect.poll(() => JSON.stringify(scans.all())).toContain('Lamp');

  // The reader misses a member that has lost its mark, which shows that it relies on the recorded scan.
  await restart(reader, () =>
    database.exec("update swarm_workers set due_at = null where name = 'member-2'"),
  );
  expect(await callFloor()).toEqual(['member-1']);
});
