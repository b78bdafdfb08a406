// No worker can start in time during a drain, so the leaving node hands off their data with deferred starts. A second event hits
// just before, during, or after that. Saved notes must always survive, and unsaved ones unless a node has failed.
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { outcomeOf as replyOf } from '../harness/notebook.js';
import { type SimulatedApp, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { outcomeOf, type Outcome } from './outcome.js';

/** When a simulated node's drain begins its last chance, and when it stops waiting for the starts that are still running. */
const LAST_CHANCE_MS = 21_000;
const CUT_OFF_MS = 22_500;
const NAMES = Array.from({ length: 24 }, (_, index) => `notebook-${index}`);

export const DURABILITIES = {
  moves: { isReplicated: false },
  backup: { isReplicated: true },
  store: { isStored: true },
  quorum: { isReplicated: true, strategy: staticQuorumRing({ size: 2 }) },
} satisfies Record<string, Partial<WorkerDefinition>>;

export const GRACEFUL_EVENTS = ['nothing', 'join', 'target leaves', 'link breaks'] as const;
export const FAULTS = ['source crashes', 'target crashes', 'source pauses'] as const;

interface Setup {
  readonly durability: keyof typeof DURABILITIES;
  readonly event: (typeof GRACEFUL_EVENTS | typeof FAULTS)[number];
}

interface Notebook {
  /** A state field. */
  notes: string[];
  /** The same notes, handed off by the hooks. */
  drafts: string[];
}

export function deferredStarts(seed: number, { durability, event }: Setup): Promise<Outcome> {
  let isOutage = false;
  let stoppedAt = 0;
  const violations: string[] = [];
  const live = new Map<object, { readonly name: string; readonly key: string }>();
  const typeOn = ({ key, runtime }: SimulatedApp) =>
    workerType('Notebook', {
      fields: [{ key: 'notes', name: 'notes' }],
      create: (): Notebook => ({ notes: [], drafts: [] }),
      start() {
        if (!isOutage) return undefined;
        if (swarm.random() < 0.5) throw new Error('connect ECONNREFUSED');
        // Some starts succeed after the leaving node has stopped waiting for them.
        const leftMs = stoppedAt + CUT_OFF_MS + 1_000 - swarm.now;
        return new Promise<void>(
          (resolve) => leftMs > 0 && swarm.random() < 0.5 && runtime.after(leftMs, resolve),
        );
      },
      begin: (instance) => resume((instance as Notebook).drafts),
      end: (instance, drafts) => void (instance as Notebook).drafts.push(...(drafts as string[])),
      die: (instance) => void live.delete(instance),
      handler: () => ({
        accepts: 'message',
        invoke(instance, note, { worker: { name } }) {
          const { notes, drafts } = instance as Notebook;
          live.set(instance, { name, key });
          if (note !== undefined) for (const list of [notes, drafts]) list.push(note as string);
          return { notes: [...notes], drafts: [...drafts] };
        },
      }),
      ...DURABILITIES[durability],
    });
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed,
    hasDatabase: durability === 'store',
    latencyMs: (random) => 1 + random() * 20,
    definitions: (app) => new Map([['Notebook', typeOn(app)]]),
  });
  const call = ({ kernel }: SimulatedNode, name: string, data?: string) =>
    replyOf(kernel.call(name, { pattern: 'add', data, timeoutMs: 50_000, chain: [] }));

  async function run(): Promise<void> {
    await swarm.form(3);
    const [source, target, caller] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
    await swarm.settle(swarm.boot().started);
    for (const name of NAMES) {
      await swarm.settle(caller.kernel.register(name, 'Notebook', undefined, {}));
      await swarm.settle(call(caller, name, 'first'));
    }
    await swarm.advance(5_000);
    isOutage = true;
    stoppedAt = swarm.now;
    const stops = [swarm.stop(source)];
    await swarm.advance((seed % 2 === 0 ? LAST_CHANCE_MS : CUT_OFF_MS) - 50 + swarm.random() * 200);
    if (event === 'join') await swarm.settle(swarm.boot().started);
    // A quorum's nodes must leave one at a time.
    if (event === 'target leaves' && durability === 'quorum') await swarm.settle(stops[0]!);
    if (event === 'target leaves') stops.push(swarm.stop(target));
    if (event === 'link breaks') swarm.network.breakLink(source.kernel.self.id, target.kernel.self.id);
    if (event === 'source crashes' && source.alive) swarm.crash(source, true);
    if (event === 'target crashes') swarm.crash(target, true);
    if (event === 'source pauses' && source.alive) swarm.pause(source);
    await swarm.advance(10_000);
    if (source.pausedAt !== undefined) swarm.resume(source);
    await swarm.advance(30_000);
    isOutage = false;
    await swarm.advance(60_000);

    const isGraceful = (GRACEFUL_EVENTS as readonly string[]).includes(event);
    for (const name of NAMES) {
      const reply = (await swarm.settle(call(caller, name))) as Notebook;
      const check = (list: keyof Notebook, mustSurvive: boolean): void => {
        const allowed = mustSurvive ? ['["first"]'] : ['["first"]', '[]'];
        if (!allowed.includes(JSON.stringify(reply[list])))
          violations.push(`P5: the ${list} of "${name}" are wrong: ${JSON.stringify(reply)}`);
      };
      check('notes', isGraceful || durability !== 'moves');
      check('drafts', isGraceful);
      const hosts = [...live.values()].filter(
        (one) => one.name === name && swarm.alive.some(({ key }) => key === one.key),
      );
      if (hosts.length !== 1) violations.push(`P1: "${name}" runs ${hosts.length} times`);
    }
    if (isGraceful) await swarm.settle(Promise.all(stops));
    if (isGraceful) violations.push(...swarm.story.filter((line) => line.includes('state-lost')));
  }

  return outcomeOf(swarm, { violations, run });
}
