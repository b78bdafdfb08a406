import { describe, expect, it } from 'vitest';
import { AppSwarm } from '../support/app-swarm.js';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';

/** The number of repetitions. Startup races are rare, so set `BOOTS=20` to look for them. */
const BOOTS = Number(process.env['BOOTS'] ?? 5);

/** Starts `count` processes at once, has each one register and call a worker, and stops them. */
async function bootAndUse(count: number): Promise<void> {
  const swarm = await AppSwarm.boot(count);
  try {
    await Promise.all(
      swarm.apps.map(async (app, index) => {
        await app.ask('register', `worker-${index}`);
        expect(await app.ask('call', `worker-${index}`, 'add', 3)).toBe(3);
      }),
    );
    for (const nodes of await swarm.all<string[]>('nodes')) {
      expect(nodes.filter((node) => node.endsWith(' up'))).toHaveLength(count);
    }
  } finally {
    await swarm.end();
  }
}

describe('simultaneous startup', () => {
  it(`forms a working cluster of three processes, ${BOOTS} times`, async () => {
    for (let boot = 0; boot < BOOTS; boot++) await bootAndUse(3);
  });

  it(`forms a working cluster of ten processes, ${Math.ceil(BOOTS / 5)} times`, async () => {
    for (let boot = 0; boot < BOOTS; boot += 5) await bootAndUse(10);
  });

  it.runIf(RUNS_ALL_COMBINATIONS)('forms a working cluster of twenty processes', () => bootAndUse(20));
});
