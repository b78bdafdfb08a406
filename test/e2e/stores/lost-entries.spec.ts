// A database loses the entries of running workers, but keeps their rows.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { SwarmList, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';
import * as stores from '../../support/all-stores.js';
import { combinations } from '../../support/combinations.js';
import { currentDatabaseKinds } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { openDatabase } from './support/open-database.js';

@SwarmWorker({ type: 'Room' })
class Room {
  @SwarmState() private readonly lines = new SwarmList<string>();

  @MessagePattern('post')
  post(@Payload() line: string): string[] {
    this.lines.push(line);
    return [...this.lines];
  }
}

it.each(combinations(currentDatabaseKinds, 'postgres'))(
  'writes lost entries again with the next change, or before the worker stops, in %s',
  async (kind) => {
    const { openStore, entryLosses } = await openDatabase(kind);
    const boot = () =>
      SwarmTestCluster.create({
        nodes: 1,
        logger: false,
        module: (options) => ({
          module: class {},
          imports: [
            SwarmModule.forRoot({ ...options, ...PATIENT, cluster: 'shop', store: openStore(stores) }),
          ],
          providers: [Room],
        }),
      });
    let cluster = await boot();
    onTestFinished(() => cluster.close());
    const lines: string[] = [];
    const post = async (line: string): Promise<void> => {
      const rooms = ['a', 'b', 'c'].map((name) => cluster.app(0).get(SwarmRegistry).ref(name, 'Room'));
      lines.push(line);
      expect(await Promise.all(rooms.map((room) => room.call('post', line)))).toEqual(rooms.map(() => lines));
    };
    await post('first');
    for (const [loss, lose] of Object.entries(entryLosses))
      for (const crashes of [true, false]) {
        await lose();
        if (crashes) await post(loss);
        await (crashes ? cluster.kill(0) : cluster.stop(0));
        await cluster.close();
        cluster = await boot();
        await post('restarted');
      }
  },
);
