import { afterEach, expect, it } from 'vitest';
import { waitUntil } from '../../support/wait-until.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';

let swarm: AppSwarm;

afterEach(() => swarm.end());

/** Waits until the process drops a message for a matching reason. Rejects if the process exits. */
function loses(app: AppProcess, reason: RegExp): Promise<void> {
  return waitUntil(
    async () => (await app.ask<string[]>('reasons')).some((told) => reason.test(told)),
    `${app.node} drops a message with ${String(reason)}`,
  );
}

it('does not crash when casts and publishes from timers are dropped', async () => {
  // The paused receiver must stay a member until its links are full.
  const env = { OPTIONS: JSON.stringify({ suspectAfterMs: 120_000 }) };
  swarm = await AppSwarm.boot(3, { app: 'ticker.app', env });
  const [first] = swarm.apps as [AppProcess];
  await first.ask('register');
  await swarm.all('start');
  await Promise.all(swarm.apps.map((app) => loses(app, /no worker is registered as "nobody"/)));

  // Pause a receiver so that its links fill up.
  const slow = swarm.apps.find(({ node }) => node !== first.node)!;
  const others = swarm.apps.filter((app) => app !== slow);
  slow.signal('SIGSTOP');
  await Promise.all(others.map((app) => app.ask('carry', 4 * 1024 * 1024)));
  await waitUntil(async () => {
    const told = await Promise.all(others.map((app) => app.ask<string[]>('reasons')));
    return told.flat().some((reason) => reason.includes('is overloaded'));
  }, 'a link is full');
  await Promise.all(others.map((app) => app.ask('carry', 1)));
  slow.signal('SIGCONT');

  await first.ask('unregister', 'hub');
  await Promise.all(swarm.apps.map((app) => loses(app, /no worker is registered as "hub"/)));

  // Drop below the quorum of the "once" worker.
  for (const app of swarm.apps.slice(1)) await swarm.kill(app);
  await loses(first, /No node can host "once" right now/);

  const { signal } = await swarm.terminate(first);
  expect(signal).toBe('SIGTERM');
  // All the drops are logged as one warning.
  expect(first.output.match(/was dropped/g)).toHaveLength(1);
  expect(first.output).not.toContain('    at ');
});
