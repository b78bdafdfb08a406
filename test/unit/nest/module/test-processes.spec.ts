import { randomUUID } from 'node:crypto';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { staticPeers } from '../../../../lib/index.js';
import { resolveOptions } from '../../../../lib/nest/options/resolve-options.js';
import { boot } from './boot.js';

const SERVER = { NODE_ENV: 'development', NODE_TEST_CONTEXT: undefined };
const JEST = { ...SERVER, NODE_ENV: 'test' };
const NODE_RUNNER = { ...SERVER, NODE_TEST_CONTEXT: 'child-v8' };

let cluster: string;
beforeEach(() => void (cluster = randomUUID()));
afterEach(() => void vi.unstubAllEnvs());

function useEnv(env: Record<string, string | undefined>): void {
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
}

async function bootPair(firstEnv: typeof SERVER | typeof NODE_RUNNER, secondEnv: typeof firstEnv) {
  useEnv(firstEnv);
  const first = await boot({ cluster });
  useEnv(secondEnv);
  const discovery = [staticPeers([`127.0.0.1:${first.cluster.self.port}`])];
  return [first, await boot({ cluster, discovery, aloneAfterMs: 100 })] as const;
}

it('turns the default discovery off under node --test', () => {
  useEnv(NODE_RUNNER);
  expect(resolveOptions({}).resolved!.discovery).toEqual([]);
});

it.each([
  ['a test that dials a server', SERVER, JEST],
  ['a node --test process that dials a server', SERVER, NODE_RUNNER],
  ['a server that dials a test', JEST, SERVER],
])('refuses %s, and logs why', async (_, firstEnv, secondEnv) => {
  const [first, second] = await bootPair(firstEnv, secondEnv);
  const [test, server] = (firstEnv === SERVER ? [second, first] : [first, second]).map(
    (node) => node.cluster.self.id,
  );
  await expect.poll(() => first.logs.join()).toContain(`${test} runs in a test, but ${server} doesn't`);
  for (const node of [first, second]) expect(node.cluster.nodes()).toHaveLength(1);
});

it('links tests of different runners', async () => {
  const [, second] = await bootPair(JEST, NODE_RUNNER);
  await second.cluster.ready({ nodes: 2 });
  expect(second.cluster.nodes()).toHaveLength(2);
});
