import { randomUUID } from 'node:crypto';
import type { ModuleMetadata } from '@nestjs/common';
import { SwarmCluster, SwarmModule, type SwarmModuleOptions, SwarmRegistry } from '../../../../lib/index.js';
import { TEST_PARTS } from '../../../../lib/nest/module/test-parts.js';
import { bootApp } from '../../../support/boot-app.js';

/** Starts an application on loopback that closes after the test, and records its node's warnings. */
export async function boot(
  options: SwarmModuleOptions,
  { imports = [], providers = [] }: ModuleMetadata = {},
) {
  const logs: string[] = [];
  const record = (text: string): void => void logs.push(text);
  const parts = {
    [TEST_PARTS]: { logger: { log() {}, debug() {}, verbose() {}, warn: record, error: record } },
  };
  const swarm = SwarmModule.forRoot({ cluster: randomUUID(), discovery: [], ...options, ...parts });
  const app = await bootApp({ imports: [swarm, ...imports], providers });
  const labels = () => Array.from(logs.join('\n').matchAll(/^ *\[(\S+)\]/gm), ([, label]) => label);
  return { app, logs, labels, registry: app.get(SwarmRegistry), cluster: app.get(SwarmCluster) };
}
