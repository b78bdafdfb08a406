// Scripted races between the ending of one worker and a failure. The seed varies their timing. Besides each script's
// own checks, every reply must show exactly the writes since the last ending.
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { describeAnomaly, endingAnomaliesOf } from '../../support/endings/endings.checker.js';
import type { List, ListOperation } from '../../support/endings/operation.interface.js';
import { EndingLists, LONGEST_REMINDER_MS, type Request } from '../harness/ending-lists.js';
import { PLAIN_LEDGER } from '../harness/ledger-forms.js';
import { advanceUntil } from '../harness/recovery.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import type { EndingSetup } from './endings.run.js';
import { holdCall } from './late-attempts.run.js';
import { type Outcome, outcomeOf } from './outcome.js';

const NAME = 'list';
const FAILOVER_MS = 8_000;
const PATIENT_MS = 30_000;

/** Three nodes, and a worker with one acknowledged item. */
class Race {
  readonly swarm: SimulatedSwarm;
  readonly lists: EndingLists;
  readonly found: string[] = [];
  host!: SimulatedNode;
  /** The node whose snapshots are dropped, so that its peers have to request them again. */
  losesRowsOf: SimulatedNode | undefined;

  constructor(
    readonly seed: number,
    setup: EndingSetup,
    retryCalls: boolean,
  ) {
    const strategy = setup === 'quorum' ? staticQuorumRing({ size: 2 }) : undefined;
    const options = { retryCalls, strategy };
    this.swarm = new SimulatedSwarm({
      seed,
      loses: (_, { host, port }, _to, { kind }) =>
        kind === FrameKind.Snapshot && `${host}:${port}` === this.losesRowsOf?.key,
      hasDatabase: setup === 'store',
      definitions: (app) => this.lists.definitions(app, options),
    });
    this.lists = new EndingLists(this.swarm, PLAIN_LEDGER);
  }

  get others(): SimulatedNode[] {
    return this.swarm.alive.filter((node) => node !== this.host);
  }

  async begin(): Promise<void> {
    await this.swarm.form(3);
    await this.swarm.advance(4_000);
    await this.ask('append', this.swarm.alive[0]);
    await this.swarm.advance(2_000);
    this.host = this.swarm.alive.find(({ key }) => key === this.swarm.ownRows(NAME)[0]?.node)!;
  }

  send(request: Request, node = this.others[0]!): Promise<ListOperation> {
    return this.lists.send(node, NAME, request, { timeoutMs: PATIENT_MS });
  }

  /** Sends a request that must succeed, and returns the worker's items. */
  async ask(request: Request, node?: SimulatedNode): Promise<readonly number[] | undefined> {
    // The model orders two calls only if time passes between them.
    await this.swarm.advance(1);
    const { reply, error } = await this.swarm.settle(this.send(request, node));
    await this.swarm.advance(1);
    if (reply === undefined) this.found.push(`P7: ${request} failed: ${error}`);
    return (reply as List | undefined)?.items;
  }

  /** Calls `fault` the first time that the worker asks to end. */
  onStop(fault: () => void): void {
    this.lists.onStop = () => {
      this.lists.onStop = () => undefined;
      fault();
    };
  }

  async heal(repair: () => void): Promise<void> {
    repair();
    await advanceUntil(this.swarm, 'the cluster has formed again', () => this.swarm.isFormed);
    await this.swarm.advance(FAILOVER_MS);
  }

  /** Unregisters the paused host's worker, and then replaces the given nodes, with their tombstones. */
  async forget(count: number): Promise<void> {
    const { swarm } = this;
    swarm.pause(this.host);
    await swarm.advance(FAILOVER_MS);
    await this.ask('unregister');
    const forgetful = this.others.slice(0, count);
    for (const node of forgetful) swarm.crash(node);
    await swarm.settle(Promise.all(forgetful.map(() => swarm.boot().started)));
    await swarm.advance(FAILOVER_MS);
  }

  expectItems(items: readonly number[] | undefined, count: number | undefined, violation: string): void {
    if (items?.length !== count) this.found.push(`P15: ${violation}: the list is [${items}]`);
  }
}

interface Script {
  readonly setups: readonly EndingSetup[];
  readonly retryCalls?: boolean;
  play(race: Race): Promise<void>;
}

function endedInPartition(request: Request): Script {
  return {
    setups: ['store'],
    async play(race) {
      const { swarm, host } = race;
      for (const { key } of race.others) swarm.network.cut(host.key, key);
      void race.send(request, host);
      await swarm.advance(FAILOVER_MS);
      await race.ask('append');
      await race.heal(() => race.others.forEach(({ key }) => swarm.firewall.open(host.key, key)));
      race.expectItems(await race.ask('peek'), 1, 'erased by the heal');
    },
  };
}

function crashedWhileEnding(request: Request): Script {
  return {
    setups: ['store', 'replicas', 'quorum'],
    async play(race) {
      const { swarm, host, seed } = race;
      // Each seed crashes the host a little later.
      race.onStop(() => swarm.scheduler.schedule(swarm.now + 1.5 * (seed % 8), () => swarm.crash(host)));
      await swarm.settle(race.send(request));
      await swarm.advance(LONGEST_REMINDER_MS + 2 * FAILOVER_MS);
      race.expectItems(await race.ask('peek'), 0, 'returned after the crash');
    },
  };
}

export const ENDING_RACES = {
  'a partitioned host unregisters': endedInPartition('unregister'),
  'a partitioned worker stops': endedInPartition('appendAndStop'),
  'the host crashes while a handler stops': crashedWhileEnding('appendAndStop'),
  'the host crashes while a reminder stops': crashedWhileEnding('stopLater'),
  'the host crashes while a handler unregisters its own name': crashedWhileEnding('appendAndUnregisterSelf'),

  'the host is paused while a handler stops': {
    setups: ['store', 'replicas', 'quorum'],
    // A retry would stop the successor too.
    retryCalls: false,
    async play(race) {
      const { swarm, host } = race;
      race.onStop(() => swarm.pause(host));
      void race.send('stop');
      await swarm.advance(2 * FAILOVER_MS);
      const items = await race.ask('append');
      await race.heal(() => swarm.resume(host));
      race.expectItems(await race.ask('peek'), items?.length, 'erased by a stale activation');
    },
  },

  'a paused host resumes after the ending was forgotten': {
    setups: ['store'],
    async play(race) {
      await race.forget(2);
      await race.heal(() => race.swarm.resume(race.host));
      if (race.host.kernel.lookup(NAME)) race.found.push('P15: returned to the registry');
      race.expectItems(await race.ask('peek', race.host), 0, 'returned from memory');
    },
  },

  'a paused host resumes, and one node remembers the ending': {
    setups: ['replicas'],
    async play(race) {
      const { swarm, host } = race;
      await race.forget(1);
      swarm.resume(host);
      const reads = [];
      for (let ms = 0; ms < 3_000; ms += 5) {
        reads.push(race.send('peek', host));
        await swarm.advance(5);
      }
      await swarm.settle(Promise.all(reads));
    },
  },

  "a paused host reads its peers' rows before they read its own": {
    setups: ['replicas'],
    async play(race) {
      const { swarm, host } = race;
      await race.forget(1);
      race.losesRowsOf = host;
      swarm.resume(host);
      const read = race.send('peek', host);
      await swarm.advance(2_000);
      race.losesRowsOf = undefined;
      await swarm.settle(read);
      race.expectItems(await race.ask('peek', host), 0, 'returned from memory');
    },
  },

  'a node that was never a member unregisters': {
    setups: ['store'],
    async play(race) {
      const { swarm, host, seed } = race;
      const { node, started } = swarm.boot(undefined, { hosting: false });
      swarm.undiscovered.add(node.key);
      await swarm.advance(2 * FAILOVER_MS);
      await swarm.settle(started);
      await race.ask('unregister', node);
      swarm.crash(node);
      // The worker finds out with its next save, or its next host does.
      if (seed % 2 === 0) await swarm.settle(swarm.stop(host));
      await swarm.settle(race.send('append'));
      await race.ask('append');
    },
  },

  'the first attempt of a call waits at a paused host': {
    setups: ['store', 'replicas'],
    async play(race) {
      const { swarm, host } = race;
      swarm.pause(host);
      for (let ms = 0; ms < 4_000; ms += 100) {
        for (const node of race.others) void race.send('append', node);
        await swarm.advance(100);
      }
      await race.ask('append');
      await race.ask('unregister');
      await race.ask('append');
      await race.heal(() => swarm.resume(host));
      race.expectItems(await race.ask('peek'), 1, 'reapplied');
    },
  },

  // This happens if another node forwards the attempt, and only the caller's link to that node is lost.
  'the first attempt of a call arrives late over an open link': {
    setups: ['store', 'replicas'],
    async play(race) {
      const { swarm, host } = race;
      const deliver = holdCall(host);
      // A later call from the same node would tell the worker that this one is over.
      const caller = race.others[1]!;
      const retried = race.send('append', caller);
      await swarm.advance(100);
      swarm.network.breakLink(caller.key, host.key);
      await swarm.settle(retried);
      await race.ask('unregister');
      await race.ask('append');
      deliver();
      race.expectItems(await race.ask('peek'), 1, 'reapplied');
    },
  },

  'a worker stops just after its row was deleted elsewhere': {
    setups: ['store'],
    async play(race) {
      const { swarm, host } = race;
      for (const { key } of race.others) swarm.firewall.reject(host.key, key);
      await swarm.advance(40);
      await race.ask('unregister');
      await swarm.settle(race.send('appendAndStop', host));
    },
  },

  'a minority unregisters a name that it has never seen': {
    setups: ['quorum'],
    async play(race) {
      const { swarm, host } = race;
      await race.ask('unregister');
      for (const { key } of race.others) swarm.network.cut(host.key, key);
      await swarm.advance(FAILOVER_MS);
      await race.ask('append');
      await swarm.settle(race.send('unregister', host));
      await race.ask('peek');
    },
  },

  'a first start fails on one node and succeeds on another': {
    setups: ['store'],
    async play(race) {
      const { swarm, host } = race;
      await race.ask('unregister');
      const first = race.send('append');
      let release = (): void => undefined;
      // The host doesn't learn that it has inserted the row, and the caller asks the next owner.
      while (!swarm.database.table.has(NAME)) {
        release();
        release = swarm.database.holdResults(host.key);
        await swarm.advance(50);
      }
      for (const { key } of race.others) swarm.network.cut(host.key, key);
      await swarm.settle(first);
      await swarm.advance(FAILOVER_MS);
      const items = await race.ask('append');
      release();
      await race.heal(() => race.others.forEach(({ key }) => swarm.firewall.open(host.key, key)));
      race.expectItems(await race.ask('peek'), items?.length, 'erased by the failed start');
    },
  },

  'a backup is restored over a recreated worker': {
    setups: ['store'],
    async play(race) {
      const { table } = race.swarm.database;
      const restored = { ...table.get(NAME), registration: 'restored' };
      await race.ask('unregister');
      await race.ask('append');
      table.set(NAME, restored);
      await race.swarm.settle(race.send('append'));
      const items = await race.ask('peek');
      // The model knows nothing of restores.
      race.lists.operations.length = 0;
      if (items?.[0] !== 1) race.found.push(`P15: erased the restored row: the list is [${items}]`);
    },
  },
} satisfies Record<string, Script>;

export type EndingRace = keyof typeof ENDING_RACES;

export function endingRace(seed: number, name: EndingRace, setup: EndingSetup): Promise<Outcome> {
  const { play, retryCalls = true }: Script = ENDING_RACES[name];
  const race = new Race(seed, setup, retryCalls);
  return outcomeOf(race.swarm, {
    get violations() {
      const anomalies = endingAnomaliesOf(race.lists.operations, { allowsStaleReads: false });
      const described = anomalies.map((anomaly) => `P15: ${describeAnomaly(anomaly)}`);
      return [...described, ...race.lists.violations, ...race.found];
    },
    run: () => race.begin().then(() => play(race)),
  });
}
