import { afterEach, expect, it } from 'vitest';
import { combinations } from '../../support/combinations.js';
import type { AppError, AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';

const NODES = 3;
/** Worker names, each combining a kind of uncaught error with when it's triggered. */
const BAD = combinations(
  ['timer-start', 'rejection-handler', 'socket-start', 'socket-handler', 'emitter-start'],
  'timer-start',
  'socket-handler',
);
/** The delay before a crashed process is replaced. */
const AGAIN_MS = 100;
const TAKEN = new Set<unknown>(['ERR_SWARM_ALREADY_REGISTERED', 'ERR_SWARM_NO_NODE_AVAILABLE']);

let swarm: AppSwarm;
let isOver = false;
let lastError: unknown;

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail')
    console.log(swarm.apps.length, 'processes are up. Last error:', lastError);
  isOver = true;
  await swarm.end();
});

/** Replaces each process that crashes, and records the time in `ends`. */
function superviseAll(ends: number[]): void {
  const supervise = (app: AppProcess): void => {
    void app.exited.then(async () => {
      if (isOver) return;
      ends.push(performance.now());
      swarm.forget(app);
      await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
      if (!isOver) supervise(await swarm.add());
    });
  };
  swarm.apps.forEach(supervise);
}

/**
 * Sends a command to any running process. Returns its result or error, or `undefined` if the process exits.
 */
async function ask<T>(op: string, ...args: unknown[]): Promise<T | AppError | undefined> {
  try {
    return await swarm.apps.at(-1)?.ask<T>(op, ...args);
  } catch (error) {
    lastError = error;
    return (error as AppError).failure ? (error as AppError) : undefined;
  }
}

async function until(holds: () => Promise<boolean> | boolean): Promise<void> {
  while (!(await holds())) await new Promise((resolve) => setTimeout(resolve, 50));
}

it('blocks a worker after its uncaught errors crash two processes', async () => {
  swarm = await AppSwarm.boot(NODES, { app: 'poison.app' });
  const ends: number[] = [];
  superviseAll(ends);
  const isWhole = (): boolean => swarm.apps.length === NODES;
  const isBlocked = async (name: string): Promise<boolean> => {
    const answer = await ask('poison', name);
    return (answer as AppError | undefined)?.code === 'ERR_SWARM_NO_NODE_AVAILABLE';
  };
  // The request can be lost or fail if the worker crashes its process first.
  const isRegistered = async (name: string): Promise<boolean> => {
    const answer = await ask('register', name, name.split('-')[1]);
    return answer === 'registered' || TAKEN.has((answer as AppError | undefined)?.code);
  };
  // One at a time, because overlapping crashes could take down every node, and the registry with them.
  for (const [index, name] of BAD.entries()) {
    await until(() => isRegistered(name));
    if (name.endsWith('handler')) await ask('poison', name);
    await until(() => ends.length > 2 * index && isWhole());
    await until(() => isBlocked(name));
    await until(() => ends.length >= 2 * (index + 1) && isWhole());
    expect(ends).toHaveLength(2 * (index + 1));
  }

  const [one] = swarm.apps;
  for (const name of BAD) {
    const { reason } = await one!.ask<{ reason: string }>('explain', name);
    expect(reason).toMatch(name.startsWith('socket') ? /ECONNREFUSED/ : `${name} crashes its process`);
  }
  expect(await one!.ask('unregister', BAD[0])).toBe(true);
});
