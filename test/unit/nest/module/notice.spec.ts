import type { Server } from 'node:http';
import process from 'node:process';
import { Controller, Get, Injectable, type OnModuleDestroy, Param } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SwarmCluster, SwarmModule, SwarmRegistry, SwarmWorker } from '../../../../lib/index.js';
import { TEST_PARTS, type TestParts } from '../../../../lib/nest/module/test-parts.js';
import { MemoryNetwork } from '../../../../lib/transport/memory/memory-network.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import type { Timer } from '../../../../lib/common/runtime/runtime.interface.js';
import { PATIENT } from '../../../e2e/support/patience.js';
import { bootServer } from '../../../support/boot-app.js';

/** A delay that the nodes use for nothing else. */
const NOTICE_MS = 54_321;

/** A runtime on which the notice period lasts until the test ends it. */
class NoticeRuntime extends NodeRuntime {
  readonly noticeTimers = new Set<() => void>();

  override after(ms: number, task: () => void): Timer {
    if (Math.round(ms) !== NOTICE_MS) return super.after(ms, task);
    this.noticeTimers.add(task);
    return { cancel: () => void this.noticeTimers.delete(task) };
  }
}

/** Lets the slow request continue. It's undefined until that request arrives. */
let finishSlowRequest: (() => void) | undefined;

@SwarmWorker()
class Echo {
  @MessagePattern('where')
  where(): string {
    return 'here';
  }
}

@Injectable()
class Database implements OnModuleDestroy {
  isOpen = true;

  onModuleDestroy(): void {
    this.isOpen = false;
  }
}

@Controller()
class Requests {
  constructor(
    private readonly swarm: SwarmRegistry,
    private readonly cluster: SwarmCluster,
    private readonly database: Database,
  ) {}

  @Get('status')
  status(): string {
    return this.cluster.self.status;
  }

  @Get('echo/:name')
  async echo(@Param('name') name: string): Promise<string> {
    const echo = await this.swarm.registerOrGet(name, Echo);
    return `${await echo.call('where')} ${this.database.isOpen}`;
  }

  @Get('slow')
  async slow(): Promise<string> {
    await new Promise<void>((resolve) => (finishSlowRequest = resolve));
    return this.swarm.call('first', 'where');
  }
}

let others: NodeJS.SignalsListener[] = [];
beforeEach(() => {
  // Keep the test runner's listeners from reacting to the signals that this test emits.
  others = process.listeners('SIGTERM') as NodeJS.SignalsListener[];
  process.removeAllListeners('SIGTERM');
});
afterEach(() => {
  process.removeAllListeners('SIGTERM');
  for (const listener of others) process.on('SIGTERM', listener);
});

/**
 * Starts two HTTP applications in one cluster. `get` sends a request to the first and returns the body, or
 * the status code on failure.
 */
async function applications() {
  const runtime = new NoticeRuntime();
  const network = new MemoryNetwork(new NodeRuntime());
  const candidates = [1, 2].map((port) => ({ host: '127.0.0.1', port }));
  const boots = candidates.map(async (address) => {
    const quiet = { log() {}, warn() {}, error() {}, debug() {}, verbose() {} };
    const parts: TestParts = { transport: network.transport(address), runtime, logger: quiet };
    const swarm = SwarmModule.forRoot({
      ...PATIENT,
      cluster: 'test',
      node: { name: `node-${address.port}` },
      discovery: [{ name: 'both', candidates: async () => candidates }],
      drain: { noticeMs: NOTICE_MS, timeoutMs: 2 * NOTICE_MS },
      [TEST_PARTS]: parts,
    } as object);
    return bootServer(
      { imports: [swarm], controllers: [Requests], providers: [Echo, Database] },
      { forceCloseConnections: false },
    );
  });
  const [first, second] = await Promise.all(boots);
  await Promise.all([first, second].map((app) => app!.get(SwarmCluster).ready({ nodes: 2 })));
  const url = await first!.getUrl();
  const get = async (path: string): Promise<string | number> => {
    const response = await fetch(`${url}/${path}`, { headers: { connection: 'close' } });
    return response.ok ? response.text() : response.status;
  };
  return { first: first!, second: second!, get, noticeTimers: runtime.noticeTimers };
}

it('serves HTTP for noticeMs after SIGTERM, and until in-flight requests finish', async () => {
  const { first, second, get, noticeTimers } = await applications();
  try {
    expect(await get('echo/first')).toBe('here true');
    let closing: Promise<void> | undefined;
    // The application handles the signal itself, so Nest doesn't pass it to any hook.
    process.once('SIGTERM', () => void (closing = first.close()));
    process.emit('SIGTERM', 'SIGTERM');
    await expect.poll(() => get('status')).toBe('leaving');
    await expect
      .poll(() => second.get(SwarmRegistry).whereis('first')?.node)
      .toBe(second.get(SwarmCluster).self.id);
    for (let request = 0; request < 5; request++) expect(await get(`echo/name-${request}`)).toBe('here true');
    const slow = get('slow');
    await expect.poll(() => finishSlowRequest).toBeDefined();
    const server = first.getHttpServer() as Server;
    expect(server.listening).toBe(true);
    for (const expire of noticeTimers) expire();
    await expect.poll(() => server.listening).toBe(false);
    finishSlowRequest!();
    expect(await slow, 'the slow request calls the worker after the notice period').toBe('here');
    await closing;
    await expect(get('status')).rejects.toThrow('fetch failed');
    await expect.poll(() => second.get(SwarmCluster).nodes()).toHaveLength(1);
  } finally {
    await Promise.all([first.close(), second.close()]);
  }
});

it("doesn't wait for noticeMs if the application closes without a signal", async () => {
  const { first, second, noticeTimers } = await applications();
  await first.close();
  await second.close();
  expect(noticeTimers.size).toBe(0);
});
