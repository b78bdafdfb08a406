// Runs collections beside real nodes of the releases that can't read entries, on each database.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as current from '../../../lib/index.js';
import { combinations } from '../../support/combinations.js';
import { releasedModule } from '../../released/released-build.js';
import { releasedStores } from '../../released/support/stores.js';
import * as stores from '../../support/all-stores.js';
import { freePort } from '../../support/free-port.js';
import { databaseKinds, type DatabaseKind } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { entriesOf } from './support/entry-contract.js';
import { openDatabase } from './support/open-database.js';

const PLAIN_RELEASES = ['0.2.0', '0.3.0'] as const;
const NAMES = Array.from({ length: 6 }, (_, at) => `room-${at}`);

/** `plain` is this build with a `Map` and an array in place of the collections. */
type Build = (typeof PLAIN_RELEASES)[number] | 'collections' | 'plain';

async function newCluster(kind: DatabaseKind) {
  const { openStore } = await openDatabase(kind);
  const ports = await Promise.all(Array.from({ length: 7 }, () => freePort()));
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const rows = nodeStore(openStore(stores));
  const posted: string[] = [];

  async function boot(build: Build, nodes: number) {
    const isCurrent = build === 'collections' || build === 'plain';
    const library = isCurrent ? current : await releasedModule<typeof current>(build, 'index');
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
      aloneAfterMs: 50,
      node: { host: '127.0.0.1', port: ports.shift()! },
      discovery: [library.staticPeers(peers)],
      store: openStore(isCurrent ? stores : await releasedStores(build)),
    };
    @Module({ imports: [SwarmModule.forRoot(options)], providers: [Room] })
    class AppModule {}
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    onTestFinished(() => app.close());
    await app.get(library.SwarmCluster).ready({ nodes });
    const registry = app.get(library.SwarmRegistry);
    const callAll = (pattern: string, line?: string) =>
      Promise.all(NAMES.map((name) => registry.call(name, pattern, line)));
    return {
      registry,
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
  return { boot, rows, expectFormat };
}

describe.each(combinations(databaseKinds, 'postgres'))('%s', (kind) => {
  it.each(PLAIN_RELEASES)(
    'keeps every entry through a rolling upgrade from %s and a rolling rollback',
    async (release) => {
      const { boot, rows, expectFormat } = await newCluster(kind);
      const before = await boot(release, 1);
      await before.post('before');

      const upgraded = await boot('collections', 2);
      await upgraded.post('beside the old node');
      await expectFormat(1);
      await before.close();
      await upgraded.post('upgraded');
      await expectFormat(2);
      await upgraded.expectPosted();

      // No call comes between this node's start and the moves, so only those can convert the rows.
      const rolledBack = await boot(release, 2);
      await upgraded.close();
      await rolledBack.expectPosted();
      await expectFormat(1);
      expect(await entriesOf(rows, NAMES[0]!)).toEqual([]);
      await rolledBack.post('rolled back');
      await rolledBack.close();

      await (await boot('collections', 1)).expectPosted();
    },
  );

  it.each(PLAIN_RELEASES)(
    "doesn't let %s touch a sleeping worker's entries, until it has been converted",
    async (release) => {
      const { boot, rows, expectFormat } = await newCluster(kind);
      const first = await boot('collections', 1);
      await first.post('first');
      await first.close();
      const stored = async () => [
        await rows.read(NAMES, { withState: true }, TIMEOUT_MS),
        await entriesOf(rows, NAMES[0]!),
      ];
      const expected = await stored();

      const tooEarly = await boot(release, 1);
      await expect(tooEarly.registry.call(NAMES[0]!, 'post', 'lost', { timeoutMs: 1_000 })).rejects.toThrow();
      await tooEarly.close();
      expect(await stored()).toEqual(expected);

      const plain = await boot('plain', 1);
      await plain.expectPosted();
      await plain.close();
      await expectFormat(1);
      await (await boot(release, 1)).expectPosted();
    },
  );
});
