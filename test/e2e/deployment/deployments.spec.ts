import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it } from 'vitest';
import { AppProcess } from '../support/app-process.js';
import { type Environment, expectAlone, formed, Opened, start } from '../support/discovery-processes.js';
import { waitUntil } from '../../support/wait-until.js';

const NAME = `shop-${process.pid}`;
const WARNING = 'so they form one cluster';

const folder = mkdtempSync(join(tmpdir(), 'nestjs-swarm-deployments-'));
afterAll(() => rmSync(folder, { recursive: true }));
const opened = new Opened();
afterEach(() => opened.end());

/** Starts the same application from separate folders, each with an identical package.json. */
async function deploy(...deployments: (Environment & { readonly IN: string })[]): Promise<AppProcess[]> {
  for (const { IN } of deployments) {
    mkdirSync(join(folder, IN), { recursive: true });
    writeFileSync(join(folder, IN, 'package.json'), JSON.stringify({ name: NAME, type: 'module' }));
    const main = `process.chdir(${JSON.stringify(join(folder, IN))}); await import(process.argv[2]);`;
    writeFileSync(join(folder, IN, 'main.js'), main);
  }
  const common = { DISCOVERY: 'local', HOST: '127.0.0.1', PORT: '0', CLUSTER: '' };
  return start(opened, common, deployments, (app, env) =>
    AppProcess.start(app, env, [join(folder, env['IN']!, 'main.js')]),
  );
}

/** Waits until both nodes have joined and logged each other. */
async function met(apps: readonly AppProcess[]): Promise<void> {
  await formed(apps);
  await waitUntil(
    () => apps.every(({ output }) => output.includes('is up: 2 node(s)')),
    'both nodes have logged that the other is up',
  );
}

it('warns on both nodes when two deployments share the default cluster name', async () => {
  const apps = await deploy({ IN: 'production' }, { IN: 'staging' });
  await met(apps);
  for (const { output } of apps) {
    expect(output.split(WARNING)).toHaveLength(2);
    expect(output).toContain(`"${NAME}", ${WARNING}`);
    for (const end of ['production/main.js', 'staging/main.js']) expect(output).toContain(end);
  }
});

it('keeps deployments with different cluster names separate', async () => {
  const apps = await deploy({ IN: 'production' }, { IN: 'staging', CLUSTER: `${NAME}-staging` });
  await expectAlone(apps);
  for (const { output } of apps) expect(output).not.toContain(WARNING);
});

it('does not warn if the cluster name is explicit or the processes run the same deployment', async () => {
  const named = { CLUSTER: NAME };
  const unlike = await deploy({ IN: 'api', ...named }, { IN: 'jobs', ...named });
  await met(unlike);
  await opened.end();
  const alike = await deploy({ IN: 'api' }, { IN: 'api' });
  await met(alike);
  for (const { output } of [...unlike, ...alike]) expect(output).not.toContain(WARNING);
});
