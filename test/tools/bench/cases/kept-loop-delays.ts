// Measures the event loop delay of nodes that replicate state to each other.
import { setTimeout as passed } from 'node:timers/promises';
import type { LoopDelay } from '../apps/loop-delay.js';
import type { LoadReport } from '../apps/steady-load.js';
import type { Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { idleBeside } from './idle-beside.js';

const MEASURED_MS = 3_000;
const IN_FLIGHT = 256;
const PREFIX = 'kept-';
const NODES = [{}, {}, { hosting: false }];
/** The caller's index in `NODES`. */
const CALLER = 2;

/** A steady load that changes the workers round-robin. */
interface Load {
  readonly workers: number;
  readonly bytes: number;
  readonly perSecond: number;
}
const MANY: Load = { workers: 50_000, bytes: 200, perSecond: 1_000 };
const LARGE: Load = { workers: 100, bytes: 64 * 1024, perSecond: 100 };

export function keptLoopDelays(execArgv: readonly string[]): Plan[] {
  const note = 'of the node that is latest, above idle';
  const withoutWaits = 'without its waits for a processor: four busy processes share them';
  const ownNote = `of the node that is latest of those with workers, ${withoutWaits}`;
  const joinNote = `from its start on, ${withoutWaits}`;
  return [
    {
      rows: [
        { title: 'event loop, 50 k workers that are changed: p99', unit: 'ms', note },
        { title: 'event loop, 50 k workers when a node joins: p99', unit: 'ms', note },
        { title: 'event loop, 50 k workers when a node joins, own time: p99', unit: 'ms', note: ownNote },
        {
          title: 'event loop, 50 k workers, own time of the node that joins: p99',
          unit: 'ms',
          note: joinNote,
        },
        { title: 'longest call, 50 k workers when a node joins', unit: 'ms' },
      ],
      sample: async () => {
        const { steady, join, calls } = await underLoad(MANY, execArgv, async (swarm) => ({
          steady: await steadyDelays(swarm),
          join: await joinDelays(swarm),
          calls: await swarm.node(CALLER).ask<Pick<LoadReport, 'longestMs'>>('phase'),
        }));
        const [steadyMs, joinMs] = await aboveIdle([steady, join], execArgv);
        const own = ofHosts(join).map(({ ownP99Ms }) => ownP99Ms);
        const ownOfJoined = own.pop()!;
        return [steadyMs!, joinMs!, Math.max(...own), ownOfJoined, calls.longestMs];
      },
    },
    {
      rows: [{ title: 'event loop, 100 changes/s of 64 KiB: p99', unit: 'ms', note }],
      sample: async () => {
        const delays = await underLoad(LARGE, execArgv, async (swarm) => [await steadyDelays(swarm)]);
        return aboveIdle(delays, execArgv);
      },
    },
  ];
}

function underLoad<T>(
  { workers, bytes, perSecond }: Load,
  execArgv: readonly string[],
  measure: (swarm: BenchSwarm) => Promise<T>,
): Promise<T> {
  return BenchSwarm.with(NODES, execArgv, async (swarm) => {
    const caller = swarm.node(CALLER);
    await caller.ask('registerKept', 'backup', PREFIX, workers, bytes, IN_FLIGHT);
    await swarm.all('knows', workers);
    await caller.ask('load', PREFIX, workers, perSecond);
    return measure(swarm);
  });
}

async function steadyDelays(swarm: BenchSwarm): Promise<LoopDelay[]> {
  await swarm.all('startMeter');
  await passed(MEASURED_MS);
  return swarm.all('stopMeter');
}

/** Measures delays from a node's join until it has its share of the workers and all replicas are rebuilt. */
async function joinDelays(swarm: BenchSwarm): Promise<LoopDelay[]> {
  await swarm.all('startMeter');
  await swarm.node(CALLER).ask('beginPhase');
  const joined = await swarm.join({ env: { METER: 'boot' } });
  const belong = await joined.ask<number>('belongTo', joined.address, PREFIX, MANY.workers);
  await swarm.node(CALLER).ask('hostsAt', joined.address, belong);
  await swarm.all('noneLacksCopies');
  return swarm.all('stopMeter');
}

/** Returns the delays of all nodes except the caller. */
function ofHosts(delays: readonly LoopDelay[]): LoopDelay[] {
  return delays.filter((_, node) => node !== CALLER);
}

/** For each measurement, returns the worst host's p99 delay minus that of an idle node. */
async function aboveIdle(
  measurements: readonly (readonly LoopDelay[])[],
  execArgv: readonly string[],
): Promise<number[]> {
  const figures: number[] = [];
  for (const delays of measurements) {
    const latest = ofHosts(delays).reduce((a, b) => (b.p99Ms > a.p99Ms ? b : a));
    figures.push(latest.p99Ms - (await idleBeside(latest, delays, execArgv)).p99Ms);
  }
  return figures;
}
