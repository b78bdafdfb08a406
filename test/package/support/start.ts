// Starts the workers and applications of examples with the built library. Each closes when its test finishes.
import type { ModuleMetadata, Provider, Type } from '@nestjs/common';
import { SwarmModule } from 'nestjs-swarm';
import { createTestWorker, SwarmTestCluster } from 'nestjs-swarm/testing';
import { onTestFinished, vi } from 'vitest';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { bootServer } from '../../support/boot-app.js';

export async function startWorker(type: Type<object>, options?: Parameters<typeof createTestWorker>[1]) {
  const worker = await createTestWorker(type, options);
  onTestFinished(() => worker.close());
  const call = (pattern: string, data?: unknown) => worker.registry.call(worker.ref.name, pattern, data);
  return { worker, call };
}

export async function startCluster(providers: Provider[]): Promise<SwarmTestCluster> {
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    logger: false,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, callTimeoutMs: PATIENCE_MS })],
      providers,
    }),
  });
  onTestFinished(() => cluster.close());
  return cluster;
}

export async function startApp(metadata: ModuleMetadata) {
  const app = await bootServer(metadata, { forceCloseConnections: false });
  const close = () => app.close();
  const url = await app.getUrl();
  return { app, url, close, get: (path: string, headers = {}) => fetch(`${url}/${path}`, { headers }) };
}

export function setEnv(name: string, value: string): void {
  vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
}
