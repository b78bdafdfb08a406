// Runs 3,000 devices in three processes, and kills one process under load. Start it with `npm run demo`, and
// add `-- --stay` to keep the processes running afterward.
import { setTimeout as sleep } from 'node:timers/promises';
import { ensureBuilt } from '../support/build.mjs';
import { demand, forEach, request } from '../support/http.mjs';
import { play, until } from '../support/play.mjs';
import { number, say, since, table } from '../support/print.mjs';
import { Processes } from '../support/processes.mjs';
import { ConnectedDevice } from './connected-device.mjs';
import { Readings } from './readings.mjs';

const SAMPLE = '01-device-fleet';
const DEVICES = 3_000;
/** The number of devices with a WebSocket. It stays below common limits on open files. */
const CONNECTED = 300;
const NODES = ['fleet-1', 'fleet-2', 'fleet-3'];
const VICTIM = 'fleet-2';
const MODEL = 'thermometer';
const AT_ONCE = 64;
/** How long the load lasts before the kill. */
const LOAD_MS = 2_000;
/** The delay between readings with `--stay`. */
const PAUSE_MS = 5;

const fleet = new Processes(SAMPLE);
const began = performance.now();
await play(fleet, demo);

async function demo() {
  console.log(`nestjs-swarm: three processes, ${number(DEVICES)} devices, one kill -9 under load\n`);
  const built = await ensureBuilt(SAMPLE);
  say('build', built ? `library and sample, ${since(began)}` : 'up to date');

  const nodes = await startNodes();
  const ids = Array.from({ length: DEVICES }, (_, index) => `device-${index + 1}`);
  await register(ids, nodes);
  const before = await hosted(nodes);
  check(before, ids);
  const connected = ids.slice(0, CONNECTED).map((id, index) => new ConnectedDevice(id, nodes, index));
  await untilConnected(connected, nodes);
  say('sockets', `${CONNECTED} of the devices are also connected over WebSockets`);

  const readings = new Readings(ids, nodes, AT_ONCE);
  await sleep(LOAD_MS);
  say(
    'readings',
    `${number(readings.acknowledged)} acknowledged in ${LOAD_MS / 1_000} s; the load continues`,
  );

  const victim = before.find(({ name }) => name === VICTIM);
  const survivors = nodes.filter(({ name }) => name !== VICTIM);
  console.log(
    `\n  kill -9 ${victim.name} (process ${victim.pid}), which hosts ${number(victim.devices.length)} devices\n`,
  );
  const killedAt = performance.now();
  fleet.kill(VICTIM);
  readings.leaveOut(VICTIM);
  await statesOf(victim.devices, survivors);
  say(
    'failover',
    `all of its devices replied from the other two processes ${since(killedAt)} after the kill\n`,
  );
  await readings.stop();

  await untilAgreed(survivors, ids.length);
  const after = await hosted(survivors);
  check(after, ids);
  table(
    ['', 'before', 'after'],
    before.map(({ name, devices }) => [
      name,
      devices.length,
      after.find((node) => node.name === name)?.devices.length ?? 'killed',
    ]),
  );
  tellReadings(await statesOf(ids, survivors), readings);
  await command(connected, survivors);
  console.log(`\n  Every device is running exactly once. Total time: ${since(began)}.`);
  if (process.argv.includes('--stay')) await stay(survivors, ids);
}

/** Restarts the killed process, and sends a light load until the user stops the demo. */
async function stay(nodes, ids) {
  const back = await fleet.start(VICTIM);
  console.log(`\n  Restarted ${VICTIM}. Open ${nodes[0].url}/ops, or press Ctrl+C to stop.`);
  const all = [...nodes, back];
  for (let index = 0; ; index += 1) {
    const { url } = all[index % all.length];
    // Ignore errors, because the user may have drained this node from the dashboard.
    await request('POST', `${url}/devices/${ids[index % ids.length]}/readings`, { value: 1 }).catch(
      () => undefined,
    );
    await sleep(PAUSE_MS);
  }
}

async function startNodes() {
  const startedAt = performance.now();
  const nodes = await Promise.all(NODES.map((name) => fleet.start(name)));
  await until(async () => {
    const views = await Promise.all(nodes.map(({ url }) => demand('GET', `${url}/readings`)));
    return views.every((view) => view.nodes === nodes.length);
  }, "the processes haven't discovered each other");
  say('processes', `formed a cluster in ${since(startedAt)}, with no broker or configuration:`);
  for (const { name, url, pid } of nodes) say('', `${name}  ${url}  (process ${pid})`);
  say('dashboard', `${nodes[0].url}/ops`);
  return nodes;
}

async function register(ids, nodes) {
  const startedAt = performance.now();
  await forEach(ids, AT_ONCE, (id, index) =>
    demand('POST', `${nodes[index % nodes.length].url}/devices`, { id, model: MODEL }),
  );
  await untilAgreed(nodes, ids.length);
  say(
    'register',
    `${number(ids.length)} devices over HTTP in ${since(startedAt)}, using all three processes`,
  );
}

/** Waits until every device is connected to one of these nodes, and each node knows that. */
function untilConnected(devices, nodes) {
  return until(async () => {
    if (!devices.every(({ node }) => nodes.some(({ name }) => name === node))) return false;
    const views = await Promise.all(nodes.map(({ url }) => demand('GET', `${url}/connections`)));
    return views.every(({ count }) => count === devices.length);
  }, "some devices haven't connected");
}

/** @throws Error unless a command to the group reaches each device exactly once, and the connections confirm that */
async function command(devices, nodes) {
  await untilConnected(devices, nodes);
  // Commands arrive in order, so a duplicate of the first would precede the second.
  const actions = ['calibrate', 'report'];
  for (const action of actions) await demand('POST', `${nodes[0].url}/connections/commands`, { action });
  await until(() => devices.every(({ commands }) => commands.includes('report')), 'a command is missing');
  const wrong = devices.find(({ commands }) => commands.join() !== actions.join());
  if (wrong) throw new Error(`${wrong.id} received ${wrong.commands.join(', ')}`);
  say('command', `one publish() reached all ${devices.length} connected devices exactly once after the kill`);
  const sent = await demand('GET', `${nodes[1].url}/connections/commands`);
  if (sent.connections !== devices.length || sent.commands !== devices.length * actions.length)
    throw new Error(`${sent.connections} connections reported ${sent.commands} commands`);
  say('query', `one multiCall() collected a reply from all ${sent.connections} connections`);
}

/** Returns the devices that each process is actually running, independently of the registry. */
function hosted(nodes) {
  return Promise.all(
    nodes.map(async ({ name, pid, url }) => {
      const { readings } = await demand('GET', `${url}/readings`);
      return { name, pid, devices: Object.keys(readings) };
    }),
  );
}

/** @throws Error unless each device is running in exactly one process */
function check(nodes, ids) {
  const runs = new Map(ids.map((id) => [id, 0]));
  for (const { devices } of nodes) for (const id of devices) runs.set(id, (runs.get(id) ?? 0) + 1);
  const missing = ids.filter((id) => runs.get(id) === 0);
  const twice = [...runs].filter(([, count]) => count > 1).map(([id]) => id);
  if (missing.length > 0)
    throw new Error(`${missing.length} devices are missing: ${missing.slice(0, 5).join(', ')} …`);
  if (twice.length > 0)
    throw new Error(`${twice.length} devices are running twice: ${twice.slice(0, 5).join(', ')} …`);
}

/** Waits until every node's registry lists `count` devices with the same placement. */
async function untilAgreed(nodes, count) {
  await until(async () => {
    const lists = await Promise.all(nodes.map(({ url }) => demand('GET', `${url}/devices`)));
    const placements = lists.map(({ devices }) =>
      devices
        .map(({ name, node }) => `${name} ${node}`)
        .sort()
        .join(),
    );
    return lists.every((list) => list.count === count) && new Set(placements).size === 1;
  }, `the nodes don't agree on the placement of ${count} devices`);
}

/** Returns every device's state. A call to a device of the killed process waits for the failover. */
async function statesOf(ids, nodes) {
  const states = [];
  await forEach(ids, AT_ONCE, async (id, index) => {
    states.push(await demand('GET', `${nodes[index % nodes.length].url}/devices/${id}`));
  });
  return states;
}

/**
 * Prints a summary of the readings, and verifies them.
 *
 * @throws Error if a reading failed or has an unknown outcome, or if a device lost its model, lost a reading, or
 *   recorded one twice
 */
function tellReadings(states, { counts, acknowledged, resent, failed, unknown }) {
  console.log();
  say('readings', `${number(acknowledged)} acknowledged, ${failed.length} failed, ${unknown.length} unknown`);
  say(
    'resent',
    `${number(resent)} requests that the killed process had taken, with the same Idempotency-Key`,
  );
  const [problem] = [...failed, ...unknown];
  if (problem) throw new Error(`not every reading was acknowledged: ${problem}`);
  for (const { id, model, readings } of states) {
    if (model !== MODEL) throw new Error(`${id} has lost its model`);
    if (readings !== counts.get(id))
      throw new Error(`${id} has ${readings} readings, but ${counts.get(id)} were acknowledged`);
  }
  say('verified', 'every reading was recorded exactly once');
}
