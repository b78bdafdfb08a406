import type { GatewayKind } from '../apps/gateway-clients.app.js';
import type { BenchCase, Plan, RowHead } from '../harness/bench-case.interface.js';
import { BenchProcess } from '../harness/bench-process.js';

const READERS = 50;
const READS = 200;
const SUBSCRIBERS = 200;
const EVENTS = 100;
const IDLE_CLIENTS = 10_000;
const WARM_UP = 2;

interface Processes {
  readonly host: BenchProcess;
  readonly gateway: BenchProcess;
  readonly clients: BenchProcess;
}

export const gatewayCase: BenchCase = {
  id: 'gateway',
  title: "a gateway's memory and CPU time, with the worker in another process",
  run: async (bench) => {
    const started: BenchProcess[] = [];
    const start = async (app: string, env: Record<string, string>): Promise<BenchProcess> => {
      started.push(
        await BenchProcess.start(app, { CLUSTER: `bench-${process.pid}-gateway`, ...env }, bench.execArgv),
      );
      return started.at(-1)!;
    };
    try {
      const host = await start('gateway', {});
      const gateway = await start('gateway', { HOSTING: 'false' });
      const all = { host, gateway, clients: await start('gateway-clients', { PORTS: gateway.address }) };
      await gateway.ask('ready');
      await bench.measure([reading(all, 'plain'), reading(all, 'swarm')], WARM_UP);
      await bench.measure([delivering(all, 'plain'), delivering(all, 'swarm')], WARM_UP);
      await bench.measure([idling(all)], 0);
    } finally {
      await Promise.all(started.map((each) => each.end()));
    }
  },
};

function rowOf(what: string, kind: GatewayKind): RowHead {
  const baseline = `${what}, hand-written ws gateway`;
  return kind === 'plain'
    ? { title: baseline, unit: 'µs' }
    : { title: `${what}, gateway`, unit: 'µs', beside: baseline };
}

function reading(all: Processes, kind: GatewayKind): Plan {
  return {
    rows: [rowOf('read', kind)],
    sample: async () => {
      await all.clients.ask('connect', kind, READERS, 'read');
      return [(await processorTimeOf(all, () => all.clients.ask('read', READS))) / (READERS * READS)];
    },
  };
}

function delivering(all: Processes, kind: GatewayKind): Plan {
  // One event at a time, so that the gateway can't combine them into one frame.
  const publish = async (): Promise<void> => {
    for (let event = 1; event <= EVENTS; event++)
      await Promise.all([all.host.ask('move', event), all.clients.ask('awaitEvents', event)]);
  };
  return {
    rows: [rowOf(`delivery to ${SUBSCRIBERS} clients`, kind)],
    sample: async () => {
      await all.clients.ask('connect', kind, SUBSCRIBERS, 'subscribe');
      return [(await processorTimeOf(all, publish)) / (SUBSCRIBERS * EVENTS)];
    },
  };
}

function idling({ gateway, clients }: Processes): Plan {
  let connected: Promise<unknown> | undefined;
  return {
    rows: [{ title: 'resident memory with 10,000 idle clients, each with a feed', unit: 'B' }],
    sample: async () => {
      await (connected ??= clients.ask('connect', 'swarm', IDLE_CLIENTS, 'subscribe'));
      return [await gateway.ask<number>('residentBytes')];
    },
  };
}

/** Returns the CPU microseconds that both nodes use during the work. */
async function processorTimeOf({ host, gateway }: Processes, work: () => Promise<unknown>): Promise<number> {
  const used = async (): Promise<number> =>
    (await host.ask<number>('processorTime')) + (await gateway.ask<number>('processorTime'));
  const before = await used();
  await work();
  return (await used()) - before;
}
