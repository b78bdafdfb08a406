import { afterEach, expect, it } from 'vitest';
import type { OfferedCall } from '../apps/support/offer.js';
import { combinations } from '../../support/combinations.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';

/** Calls per second, with handlers of 20 ms. */
const CAPACITY = 50;
const LOAD_MS = 12_000;
/** By this time, the calls that were accepted before the node knew its pace have ended. */
const SETTLED_MS = 6_000;
const REFUSED = 'ERR_SWARM_MAILBOX_FULL';

let swarm: AppSwarm;

afterEach(() => swarm.end());

const having = (calls: readonly OfferedCall[], wanted: string) => calls.filter(({ code }) => code === wanted);

it.each(combinations(['sync', 'afterAwait', 'afterTimer'], 'afterAwait'))(
  'keeps a node and its peers working at five times its capacity, with the handler %s',
  async (pattern) => {
    swarm = await AppSwarm.boot(3, { app: 'overloaded-node.app' });
    const [hot, loader, bystander] = swarm.apps as [AppProcess, AppProcess, AppProcess];
    const workers = await loader.ask<Array<{ name: string; node: string }>>('register', 900);
    const hotNames = workers.filter(({ node }) => node === hot.node).map(({ name }) => name);
    const otherNames = workers.filter(({ node }) => node !== hot.node).map(({ name }) => name);

    // Half of the other workers have their replica on the hot node.
    const [load, others] = await Promise.all([
      loader.ask<OfferedCall[]>('offer', hotNames, pattern, 5 * CAPACITY, LOAD_MS),
      bystander.ask<OfferedCall[]>('offer', otherNames, 'quick', 50, LOAD_MS),
    ]);
    const settled = load.filter(({ sentMs }) => sentMs >= SETTLED_MS);

    expect((await swarm.all<string[]>('events')).flat()).not.toContain('node-down');
    expect(others.filter(({ code }) => code !== 'ok')).toEqual([]);
    // How many calls succeed depends on the machine.
    expect(having(settled, 'ok')).not.toEqual([]);
    expect(having(settled, 'ok').length + having(settled, REFUSED).length).toBeGreaterThan(
      0.9 * settled.length,
    );
    // The node has recovered, and has applied no refused call.
    const counts = await loader.ask<number[]>('counts', hotNames);
    const applied = counts.reduce((sum, count) => sum + count, 0);
    expect(applied).toBeGreaterThanOrEqual(having(load, 'ok').length);
    expect(applied).toBeLessThanOrEqual(load.length - having(load, REFUSED).length);
  },
);
