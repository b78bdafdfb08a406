// Converts the state of the releases that had no collections, with a full cluster restart in between.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it } from 'vitest';
import * as current from '../../../lib/index.js';
import { bootApp } from '../../support/boot-app.js';
import { combinations } from '../../support/combinations.js';
import { loadBuild } from '../../released/support/stores.js';
import * as stores from '../../support/all-stores.js';
import { databaseKinds, type DatabaseKind } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { openDatabase } from './support/open-database.js';

const PLAIN_RELEASES = ['0.2.0', '0.3.0'] as const;
const NAMES = Array.from({ length: 6 }, (_, at) => `room-${at}`);

/** `plain` is this build with a `Map` and an array in place of the collections. */
type Build = (typeof PLAIN_RELEASES)[number] | 'collections' | 'plain';

async function newCluster(kind: DatabaseKind) {
  const { openStore } = await openDatabase(kind);
  const rows = nodeStore(openStore(stores));
  const posted: string[] = [];

  async function boot(build: Build) {
    const isCurrent = build === 'collections' || build === 'plain';
    const { library, stores: ownStores } = await loadBuild(isCurrent ? 'current' : build);
    const { SwarmModule, SwarmState, SwarmWorker } = library;
    const hasCollections = build === 'collections';

    @SwarmWorker({ type: 'Room' })
    class Room {
      @SwarmState() private readonly lines = hasCollections
        ? new current.SwarmList<string>()
        : ([] as string[]);
      @SwarmState() private readonly times = hasCollections
        ? new current.SwarmMap<string, Date>()
        : new Map<string, Date>();

      @MessagePattern('post')
      post(@Payload() line: string): void {
        this.times.set(line, new Date(this.lines.length));
        this.lines.push(line);
      }

      @MessagePattern('show')
      show(): unknown {
        return { lines: [...this.lines], times: [...this.times] };
      }
    }
    const options: current.SwarmModuleOptions = {
      ...PATIENT,
      cluster: 'shop',
      discovery: [],
      store: openStore(ownStores),
    };
    const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Room] });
    const registry = app.get(library.SwarmRegistry);
    const callAll = (pattern: string, line?: string) =>
      Promise.all(NAMES.map((name) => registry.call(name, pattern, line)));
    return {
      close: () => app.close(),
      async post(line: string): Promise<void> {
        if (posted.length === 0) for (const name of NAMES) await registry.register(name, 'Room');
        await callAll('post', line);
        posted.push(line);
      },
      async expectPosted(): Promise<void> {
        const state = { lines: posted, times: posted.map((line, at) => [line, new Date(at)]) };
        expect(await callAll('show')).toEqual(NAMES.map(() => state));
      },
    };
  }

  async function expectFormat(format: number): Promise<void> {
    expect(await rows.find(NAMES, TIMEOUT_MS)).toMatchObject(NAMES.map(() => ({ format })));
  }
  return { boot, expectFormat };
}

describe.each(combinations(databaseKinds, 'postgres'))('%s', (kind) => {
  it.each(PLAIN_RELEASES)('converts a Map and an array of %s to collections, and back', async (release) => {
    const { boot, expectFormat } = await newCluster(kind);
    const before = await boot(release);
    await before.post('before');
    await before.close();
    await expectFormat(1);

    const upgraded = await boot('collections');
    await upgraded.post('upgraded');
    await upgraded.close();
    await expectFormat(2);
    const restarted = await boot('collections');
    await restarted.expectPosted();
    await restarted.close();

    const plain = await boot('plain');
    await plain.expectPosted();
    await plain.close();
    await expectFormat(1);
  });
});
