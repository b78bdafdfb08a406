import type { INestApplication } from '@nestjs/common';
import { TerminusModule } from '@nestjs/terminus';
import { beforeEach, expect, it } from 'vitest';
import { staticQuorumRing, SwarmCluster, SwarmModule, SwarmWorker } from '../../../../lib/index.js';
import { TEST_PARTS, type TestParts } from '../../../../lib/nest/module/test-parts.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { MemoryNetwork } from '../../../../lib/transport/memory/memory-network.js';
import { bootServer } from '../../../support/boot-app.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { HealthController } from '../../../package/types/health.controller.js';

@SwarmWorker({ strategy: staticQuorumRing({ size: 2 }) })
class Payment {}

let app: INestApplication;
beforeEach(async () => {
  const address = { host: '127.0.0.1', port: 1 };
  const parts: TestParts = {
    transport: new MemoryNetwork(new NodeRuntime()).transport(address),
    logger: new QuietLogger(),
  };
  const swarm = SwarmModule.forRoot({ cluster: 'test', discovery: [], [TEST_PARTS]: parts } as object);
  app = await bootServer({
    imports: [swarm, TerminusModule],
    controllers: [HealthController],
    providers: [Payment],
  });
});

async function health() {
  const response = await fetch(`${await app.getUrl()}/health`);
  return { code: response.status, body: (await response.json()) as unknown };
}

it('reports isHealthy() through @nestjs/terminus: 200 while up, and 503 while leaving', async () => {
  const swarm = { status: 'up', nodes: 1, reason: 'no quorum for Payment' };
  expect(await health()).toEqual({
    code: 200,
    body: { status: 'ok', info: { swarm }, error: {}, details: { swarm } },
  });

  await app.get(SwarmCluster).drain();
  const leaving = { status: 'down', nodes: 0, reason: 'this node is leaving' };
  expect(await health()).toEqual({
    code: 503,
    body: { status: 'error', info: {}, error: { swarm: leaving }, details: { swarm: leaving } },
  });
});
