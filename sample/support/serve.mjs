// Serves a sample's page from three processes until you press Ctrl+C, and tells you which one to crash.
import { ensureBuilt } from './build.mjs';
import { demand } from './http.mjs';
import { play, until } from './play.mjs';
import { say, since } from './print.mjs';
import { Processes } from './processes.mjs';

const NAMES = ['node-1', 'node-2', 'node-3'];
const KILL = process.platform === 'win32' ? 'taskkill /f /pid' : 'kill -9';

/**
 * Runs a demo. The sample must respond to `GET /cluster` with `{ nodes }`.
 *
 * @param demo.sample the sample's folder name
 * @param demo.title what the demo is, such as "a live auction"
 * @param demo.subject what the worker behind the page is, such as "auction"
 * @param demo.path a route that responds with that worker's `{ node }`
 * @param demo.activity what to do on the page, such as "place some bids"
 * @param demo.prepare is called with the URL of `path` once the cluster has formed
 */
export function serve(demo) {
  const processes = new Processes(demo.sample);
  return play(processes, async () => {
    console.log(`nestjs-swarm: ${demo.title} on ${NAMES.length} processes\n`);
    const began = performance.now();
    say('build', (await ensureBuilt(demo.sample)) ? `library and sample, ${since(began)}` : 'up to date');

    const running = new Set(await Promise.all(NAMES.map((name) => processes.start(name))));
    await formCluster(running);
    await demo.prepare?.([...running][0].url + demo.path);

    while (running.size > 0) {
      await printInstructions([...running], demo);
      const gone = await Promise.race([...running].map((node) => processes.exited(node)));
      running.delete(gone);
      console.log();
      say(gone.name, 'has exited');
      await formCluster(running);
    }
    console.log(`\n  No process is left. The sample has no store, so the ${demo.subject} is gone too.`);
  });
}

/** Waits until each process sees exactly the processes that are running. */
function formCluster(running) {
  return until(async () => {
    const views = await Promise.all([...running].map(({ url }) => demand('GET', `${url}/cluster`)));
    return views.every(({ nodes }) => nodes === running.size);
  }, "the processes haven't formed a cluster");
}

async function printInstructions(running, { subject, path, activity }) {
  const { node } = await demand('GET', running[0].url + path);
  const host = running.find(({ name }) => node.startsWith(`${name}@`));
  console.log();
  for (const { name, url, pid } of running) {
    say(name, `${url}  PID ${pid}${name === host.name ? `  (hosts the ${subject})` : ''}`);
  }
  if (running.length > 1) {
    const others = running.filter((other) => other !== host).map(({ name }) => name);
    console.log(`\n  Open ${others.join(' and ')} in your browser, and ${activity}.`);
    console.log(`  Then crash the ${subject}'s node from another terminal: ${KILL} ${host.pid}`);
  }
  console.log('\n  Press Ctrl+C to stop the demo.');
}
