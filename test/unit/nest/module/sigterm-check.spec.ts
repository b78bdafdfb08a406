import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import process from 'node:process';
import { Logger } from '@nestjs/common';
import { type HttpAdapterHost, NestFactory } from '@nestjs/core';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { SwarmConfigurationError, SwarmModule } from '../../../../lib/index.js';
import type { KernelHolder } from '../../../../lib/nest/services/kernel-holder.js';
import type { SwarmNodeLifecycle } from '../../../../lib/nest/module/node-lifecycle.js';
import { TEST_PARTS } from '../../../../lib/nest/module/test-parts.js';
import { SigtermCheck } from '../../../../lib/nest/module/sigterm-check.js';

const others = process.listeners('SIGTERM');
const handler = (): void => undefined;
const self = { hosting: true, types: ['Lamp'] };
let warn: ReturnType<typeof vi.spyOn>;

beforeEach(() => {
  process.removeAllListeners('SIGTERM');
  vi.stubEnv('NODE_ENV', 'production');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  warn = vi.spyOn(Logger.prototype, 'warn').mockReturnValue(undefined);
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  process.removeAllListeners('SIGTERM');
  for (const listener of others) process.on('SIGTERM', listener as NodeJS.SignalsListener);
});

/** Returns a `SigtermCheck` that has started. */
function started({ http = {}, node = self, options = {}, hasJobs = false } = {}): SigtermCheck {
  const holder = { kernelIfBuilt: () => ({ self: node }) } as unknown as KernelHolder;
  const check = new SigtermCheck(
    options,
    holder,
    http as HttpAdapterHost,
    {
      hasJobs,
    } as SwarmNodeLifecycle,
  );
  check.start();
  return check;
}

it('warns about a missing SIGTERM listener on a node that only has jobs', () => {
  started({ node: { ...self, types: [] }, hasJobs: true });
  vi.advanceTimersByTime(60_000);
  expect(warn.mock.calls).toEqual([[expect.stringContaining('interrupt its jobs; call')]]);
});

it('leaves no timer behind if the node fails to start', async () => {
  const taken = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void taken.close());
  await once(taken, 'listening');
  const node = { host: '127.0.0.1', port: (taken.address() as AddressInfo).port };
  const module = SwarmModule.forRoot({ cluster: 'failed-boot', node, discovery: [] });
  const boot = NestFactory.createApplicationContext(module, { logger: false, abortOnError: false });
  await expect(boot).rejects.toThrow(SwarmConfigurationError);
  await expect(boot).rejects.toThrow(String(node.port));
  expect(vi.getTimerCount()).toBe(0);
});

describe('a node with workers', () => {
  it('warns once if there is no SIGTERM listener', () => {
    started();
    vi.advanceTimersByTime(60_000);
    expect(warn.mock.calls).toEqual([[expect.stringContaining('call app.enableShutdownHooks()')]]);
  });

  it("doesn't warn if a listener is added after startup", () => {
    started();
    process.on('SIGTERM', handler);
    vi.advanceTimersByTime(60_000);
    expect(warn).not.toHaveBeenCalled();
  });

  it('waits until the HTTP server is listening before it warns', () => {
    const http = { httpAdapter: {}, listening: false };
    started({ http });
    vi.advanceTimersByTime(20_000);
    expect(warn).not.toHaveBeenCalled();
    http.listening = true;
    vi.advanceTimersByTime(2_000);
    expect(warn).toHaveBeenCalledOnce();
  });

  it('warns after a time limit if the HTTP server never starts', () => {
    started({ http: { httpAdapter: {}, listening: false } });
    vi.advanceTimersByTime(60_000);
    expect(warn).toHaveBeenCalledOnce();
  });

  it("doesn't warn after the application has closed", () => {
    started().onModuleDestroy();
    vi.advanceTimersByTime(60_000);
    expect(warn).not.toHaveBeenCalled();
  });
});

describe('a node that needs no SIGTERM listener', () => {
  it.each([
    ['on a client node', { node: { ...self, hosting: false } }],
    ['without worker classes', { node: { ...self, types: [] } }],
    ['in a SwarmTestCluster', { options: { [TEST_PARTS]: { transport: {} } } }],
  ])("doesn't warn %s", (_, application) => {
    started(application);
    vi.advanceTimersByTime(60_000);
    expect(warn).not.toHaveBeenCalled();
  });

  it("doesn't warn if NODE_ENV is test", () => {
    vi.stubEnv('NODE_ENV', 'test');
    started();
    vi.advanceTimersByTime(60_000);
    expect(warn).not.toHaveBeenCalled();
  });
});
