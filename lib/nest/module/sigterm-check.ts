import { isMainThread } from 'node:worker_threads';
import { Inject, Injectable, Logger, type OnModuleDestroy } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { KernelHolder } from '../services/kernel-holder.js';
import { isTestProcess } from '../options/is-test-process.js';
import { testPartsOf } from './test-parts.js';
import { SWARM_MODULE_OPTIONS } from './module-definition.js';
import { SwarmNodeLifecycle } from './node-lifecycle.js';
import type { SwarmModuleOptions } from '../options/swarm-options.js';

/** The delay before each check, which allows for `enableShutdownHooks()` being called after `listen()`. */
const CHECK_INTERVAL_MS = 2_000;
/** How long to wait for the HTTP server to start listening before assuming that it never will. */
const MAX_HTTP_START_MS = 30_000;

/**
 * Logs a warning if the application has started without a SIGTERM listener, because every deploy would then
 * look like a crash.
 */
@Injectable()
export class SigtermCheck implements OnModuleDestroy {
  private timer: NodeJS.Timeout | undefined;

  constructor(
    @Inject(SWARM_MODULE_OPTIONS) private readonly options: SwarmModuleOptions,
    private readonly holder: KernelHolder,
    private readonly http: HttpAdapterHost,
    private readonly lifecycle: SwarmNodeLifecycle,
  ) {}

  /** Call this once the node has started. If it fails to, Nest runs no hook that could cancel the check. */
  start(): void {
    // Tests and scripts close their applications explicitly. Worker threads don't receive signals, but the main thread
    // may forward them.
    const isTest = isTestProcess() || testPartsOf(this.options).transport !== undefined;
    if (!isTest && !this.lifecycle.override && isMainThread) this.checkLater(MAX_HTTP_START_MS);
  }

  onModuleDestroy(): void {
    clearTimeout(this.timer);
  }

  private checkLater(leftMs: number): void {
    this.timer = setTimeout(() => this.check(leftMs - CHECK_INTERVAL_MS), CHECK_INTERVAL_MS);
    this.timer.unref();
  }

  private check(leftMs: number): void {
    if (process.listenerCount('SIGTERM') > 0) return;
    // Despite the type, an application without HTTP has no adapter.
    const server = this.http.httpAdapter as HttpAdapterHost['httpAdapter'] | undefined;
    if (server && !this.http.listening && leftMs > 0) return this.checkLater(leftMs);
    const self = this.holder.kernelIfBuilt()?.self;
    const losses = [
      ...(self?.hosting && self.types.length > 0 ? ["lose its workers' unsaved state"] : []),
      ...(this.lifecycle.hasJobs ? ['interrupt its jobs'] : []),
    ];
    if (losses.length === 0) return;
    new Logger('Swarm').warn(
      `no SIGTERM listener is installed, so a deploy will crash this node and ${losses.join(' and ')}; call app.enableShutdownHooks() in main.ts`,
    );
  }
}
