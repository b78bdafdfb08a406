// Boots a Nest application for one test. It imports nothing from `lib/`, so it works with any build or release.
import {
  type INestApplication,
  type INestApplicationContext,
  Module,
  type ModuleMetadata,
  type NestApplicationOptions,
  type Type,
} from '@nestjs/common';
import { type AbstractHttpAdapter, NestFactory } from '@nestjs/core';
import { onTestFinished } from 'vitest';

/** By default, Nest aborts the process if an application fails to boot. */
const DEFAULTS = { logger: false, abortOnError: false } as const;

interface ServerOptions extends NestApplicationOptions {
  readonly adapter?: AbstractHttpAdapter | undefined;
  readonly beforeListen?: ((app: INestApplication) => void) | undefined;
}

/** Boots an application without an HTTP server. It closes after the test, unless the test has closed it. */
export function bootApp(
  metadata: ModuleMetadata,
  options: Pick<NestApplicationOptions, 'logger'> = {},
): Promise<INestApplicationContext> {
  return createForTest(metadata, (root) =>
    NestFactory.createApplicationContext(root, { ...DEFAULTS, ...options }),
  );
}

/**
 * Like `bootApp`, but serves HTTP on a free loopback port. Closing it drops its connections, so set
 * `forceCloseConnections: false` to test a graceful shutdown.
 */
export async function bootServer(
  metadata: ModuleMetadata,
  { adapter, beforeListen, ...overrides }: ServerOptions = {},
): Promise<INestApplication> {
  const options = { ...DEFAULTS, forceCloseConnections: true, ...overrides };
  const app = await createForTest(metadata, (root) =>
    adapter ? NestFactory.create(root, adapter, options) : NestFactory.create(root, options),
  );
  beforeListen?.(app);
  await app.listen(0, '127.0.0.1');
  return app;
}

async function createForTest<App extends INestApplicationContext>(
  metadata: ModuleMetadata,
  create: (root: Type) => Promise<App>,
): Promise<App> {
  let isClosed = false;
  @Module(metadata)
  class AppModule {
    onApplicationShutdown(): void {
      isClosed = true;
    }
  }
  const app = await create(AppModule);
  // A second `close()` would run every shutdown hook again.
  onTestFinished(() => (isClosed ? undefined : app.close()));
  return app;
}
