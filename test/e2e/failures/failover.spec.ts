import { afterEach, describe, expect, it } from 'vitest';
import { AppSwarm } from '../support/app-swarm.js';
import { expectEveryNameOnce } from '../support/every-name-once.js';
import { PATIENT_ENV } from '../support/patience.js';

let swarm: AppSwarm;

afterEach(() => swarm.end());

describe('30,000 workers on three processes', () => {
  const names = 30_000;

  it('restarts every worker exactly once after a process is killed', async () => {
    swarm = await AppSwarm.boot(3, { env: PATIENT_ENV });
    const share = Math.ceil(names / 3);
    await Promise.all(
      swarm.apps.map((app, index) =>
        app.ask('registerMany', 'worker-', index * share, Math.min(names, (index + 1) * share)),
      ),
    );
    await expectEveryNameOnce(swarm, names);

    const [survivor, , victim] = swarm.apps;
    expect((await victim!.ask<string[]>('hosted')).length).toBeGreaterThan(names / 5);
    await swarm.kill(victim!);
    await survivor!.ask('reachAll', 'worker-', names);
    await expectEveryNameOnce(swarm, names);
  });
});
