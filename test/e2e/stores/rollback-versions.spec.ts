// Passes what 0.5.0 first stored from each release since to this build, and back to the latest release: state versions,
// long journals, outputs, and deletion marks.
import { MessagePattern } from '@nestjs/microservices';
import { describe, expect, it } from 'vitest';
import { bootApp } from '../../support/boot-app.js';
import { combinations } from '../../support/combinations.js';
import { collect } from '../../behavior/gateway/support/site.js';
import { type Build, deploysSince, loadBuild } from '../../released/support/stores.js';
import * as stores from '../../support/all-stores.js';
import { databaseKindsOf } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { openDatabase, type OpenStore } from './support/open-database.js';

/** A result that is too large for a journal to stay in its task. */
const PAGE = 'x'.repeat(20_000);

interface Setup {
  readonly openStore: OpenStore;
  /** Receives the name of each step and migration that runs. */
  readonly effects: string[];
  readonly hosting?: boolean;
  readonly version?: number;
}

async function startApplication(build: Build, { openStore, effects, hosting = true, version = 1 }: Setup) {
  const loaded = await loadBuild(build);
  const {
    DurableTask,
    SwarmModule,
    SwarmOutput,
    SwarmRegistry,
    SwarmState,
    SwarmTask,
    SwarmWorker,
    TaskOutput,
  } = loaded.library;
  const migrations = Array.from({ length: version }, (_, index) => ({
    up: () => void effects.push(`migration ${index + 1}`),
  }));

  @SwarmWorker({ type: 'Agent', migrations })
  class Agent {
    @SwarmState() private calls = 0;
    @SwarmOutput() readonly answer = new TaskOutput<string>();

    @SwarmTask() private readonly reply = new DurableTask<void, string>(async (task) => {
      const read = (name: string) => task.step(name, () => (effects.push(name), PAGE));
      const pages = await Promise.all([read('search'), read('fetch')]);
      await task.update('open', () => this.answer.open('opened'));
      const decision = await task.wait('approval', { timeoutMs: 3_600_000 });
      await task.update('close', () => this.answer.close(`${decision} ${pages.join('').length}`));
    });

    @MessagePattern('ask')
    ask() {
      this.reply.start();
      return ++this.calls;
    }

    @MessagePattern('approve')
    approve() {
      this.reply.notify('approval', 'approved');
      return ++this.calls;
    }

    @MessagePattern('waitsAt')
    waitsAt() {
      return this.reply.pending()[0]?.step;
    }
  }

  const options = {
    ...PATIENT,
    cluster: 'shop',
    discovery: [],
    node: { hosting },
    store: openStore(loaded.stores),
  };
  const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Agent] });
  const registry = app.get(SwarmRegistry);
  return { close: () => app.close(), registry, agent: registry.ref('agent', Agent) };
}

const DIRECTIONS = deploysSince('0.5.0');

describe.each(combinations(databaseKindsOf('0.5.0'), 'postgres'))('%s', (kind) => {
  it.each(DIRECTIONS)(
    'has a version, a journal, and an output of %s that %s continues',
    async (writer, reader) => {
      const setup = { ...(await openDatabase(kind)), effects: [] };
      const first = await startApplication(writer, setup);
      expect(await first.agent.call('ask')).toBe(1);
      await expect.poll(() => first.agent.call('waitsAt')).toBe('approval');
      await first.close();

      const { agent } = await startApplication(reader, { ...setup, version: 2 });
      expect(await agent.call('approve')).toBe(2);
      expect(await collect(agent.follow('answer'))).toEqual(['opened', `approved ${2 * PAGE.length}`]);
      expect(setup.effects).toEqual(['search', 'fetch', 'migration 2']);
    },
  );

  it.each(DIRECTIONS)(
    'has a deletion mark of %s that keeps %s from writing the row again',
    async (writer, reader) => {
      const setup = { ...(await openDatabase(kind)), effects: [] };
      const host = await startApplication(reader, setup);
      const worker = host.registry.existing('agent', 'Agent');
      await host.agent.call('approve');
      // The nodes have no link, so only the mark can tell the host that the row wasn't lost.
      const script = await startApplication(writer, { ...setup, hosting: false });
      expect(await script.registry.unregister('agent')).toBe(true);
      await script.close();

      await expect(worker.call('approve')).rejects.toThrow();
      expect(await nodeStore(setup.openStore(stores)).find(['agent'], TIMEOUT_MS)).toEqual([undefined]);
    },
  );
});
