// Measures one system inside its network namespace. `bench.mjs` starts this file, and passes a job as JSON.
import { rmSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { cpu, folder, stopAll, until } from './lab.mjs';
import { warmUp } from './warm-up.mjs';

const { file, options, method, output } = JSON.parse(process.argv[2]);
const keys = Array.from({ length: method.keys }, (_, index) => `counter-${index}`);
const totals = keys.map(() => 0);
const round = (value) => Number(value.toPrecision(3));

/** Takes one sample. A key never has two calls in flight, so each reply must be the previous one plus 1. */
async function load(system, inFlight, seconds) {
  const times = [];
  const before = cpu();
  const start = performance.now();
  const caller = async (_, first) => {
    let index = first;
    do {
      const sent = performance.now();
      const total = await system.add(keys[index]);
      times.push(performance.now() - sent);
      if (total !== ++totals[index]) throw new Error(`${keys[index]} replied ${total}, not ${totals[index]}`);
      index = (index + inFlight) % keys.length;
    } while (performance.now() - start < seconds * 1000);
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  const elapsed = (performance.now() - start) / 1000;
  const after = cpu();
  const sorted = Float64Array.from(times).sort();
  return {
    callsPerS: round(times.length / elapsed),
    p50Ms: round(sorted[Math.floor(sorted.length * 0.5)]),
    p99Ms: round(sorted[Math.floor(sorted.length * 0.99)]),
    serverCpuUs: round((after.servers - before.servers) / times.length),
    callerCpuUs: round((after.caller - before.caller) / times.length),
  };
}

/** Throws unless the system, and its database if we can read it, has every acknowledged change. */
async function verify(system) {
  for (const [index, key] of keys.entries()) {
    const total = await system.get(key);
    if (total !== totals[index]) throw new Error(`${key} ended at ${total}, not ${totals[index]}`);
  }
  const acknowledged = totals.reduce((sum, total) => sum + total);
  const stored = system.stored ? await system.stored() : acknowledged;
  if (stored !== acknowledged)
    throw new Error(`${acknowledged} calls resolved, but the database has ${stored}`);
}

async function measure() {
  if (Object.keys(networkInterfaces()).some((device) => device !== 'lo'))
    throw new Error('this process can reach a network; run `npm run bench:peers` instead');
  const { launch } = await import(`../systems/${file}.mjs`);
  const system = await launch(options);
  for (const key of keys) await until(key, async () => (await system.get(key)) === 0);
  const samples = {};
  const rateOver = async (seconds) => (await load(system, method.inFlight[0], seconds)).callsPerS;
  const warmed = await warmUp(rateOver, method.warmUpSeconds);
  for (const inFlight of method.inFlight) {
    // Most of the code has been compiled, so another load needs only one discarded sample.
    if (inFlight !== method.inFlight[0]) await load(system, inFlight, method.seconds);
    samples[inFlight] = [];
    for (let count = 0; count < method.repeats; count++)
      samples[inFlight].push(await load(system, inFlight, method.seconds));
  }
  await verify(system);
  return { version: system.version, warmUp: warmed, samples };
}

const interrupted = new Promise((_, reject) => {
  for (const event of ['SIGINT', 'SIGTERM', 'uncaughtException']) process.on(event, reject);
  const seconds = 300 + 2 * (method.warmUpSeconds + method.repeats * method.seconds);
  setTimeout(reject, seconds * 1000, new Error(`timed out after ${seconds} s`));
});
const result = await Promise.race([measure(), interrupted]).catch((error) => ({
  error: `${error?.message ?? error} (the logs are in ${folder})`,
}));
await stopAll();
if (result.error === undefined) rmSync(folder, { recursive: true, force: true });
writeFileSync(output, JSON.stringify(result));
// The systems' clients keep their sockets open.
process.exit(0);
