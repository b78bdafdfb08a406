import {
  type BeforeApplicationShutdown,
  type DynamicModule,
  HttpException,
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
  Optional,
} from '@nestjs/common';
import * as nestCommon from '@nestjs/common';
import { ModulesContainer } from '@nestjs/core';
import { setHttpExceptionClass } from './common/errors/http-exception.js';
import { SwarmConfigurationError } from './common/errors/index.js';
import { setRpcExceptionClass } from './common/errors/rpc-exception.js';
import { RpcException } from './nest/internals/rpc-exception.js';
import { SwarmCoreModule } from './nest/module/swarm-core.module.js';
import { stopFirst } from './nest/internals/hook-order.js';
import { SwarmNodeLifecycle } from './nest/module/node-lifecycle.js';
import type { ASYNC_OPTIONS_TYPE } from './nest/module/module-definition.js';
import type { SwarmModuleOptions } from './nest/options/swarm-options.js';

// Lets callers receive a worker's `HttpException` or `RpcException` as one. This runs at import time, because
// tests may create these errors without an application.
setHttpExceptionClass(HttpException, nestCommon);
setRpcExceptionClass(RpcException);

/**
 * Turns your application into a cluster node. Import `SwarmModule.forRoot()` once, in the root module. You
 * can then inject `SwarmRegistry`, `SwarmGroups`, `SwarmCluster`, and `SwarmJobs` anywhere.
 *
 * At startup, the node joins the cluster before any other `onApplicationBootstrap` hook runs. Workers from
 * other nodes start moving to it after the last of those hooks.
 *
 * At shutdown, the node hands off its workers before any other `onModuleDestroy` hook runs, so their
 * databases and other dependencies are still available. It leaves the cluster only after the application's
 * servers have closed, so in-flight requests can finish.
 *
 * Call `app.enableShutdownHooks()` so that SIGTERM triggers this graceful shutdown.
 */
@Module({})
export class SwarmModule
  implements OnApplicationBootstrap, OnModuleDestroy, BeforeApplicationShutdown, OnApplicationShutdown
{
  constructor(
    modules: ModulesContainer,
    @Optional() private readonly lifecycle?: SwarmNodeLifecycle,
  ) {
    if (!lifecycle) {
      throw new SwarmConfigurationError([
        'SwarmModule is imported without options; import SwarmModule.forRoot() in the root module',
      ]);
    }
    stopFirst(modules, SwarmModule);
  }

  /**
   * Configures the swarm. Without options, all processes of this application on the same machine form a
   * cluster.
   *
   * Any problems with the options, workers, or module imports are reported together at bootstrap, in one
   * `SwarmConfigurationError`.
   */
  static forRoot(options: SwarmModuleOptions = {}): DynamicModule {
    return { module: SwarmModule, imports: [SwarmCoreModule.forRoot(options)] };
  }

  /**
   * Like `forRoot`, but gets the options from `useFactory`, or from a `SwarmOptionsFactory` passed as
   * `useClass` or `useExisting`. Use `imports` and `inject` to supply their dependencies.
   *
   * @throws SwarmConfigurationError if `useFactory`, `useClass`, and `useExisting` are all missing. Other
   * problems are reported at bootstrap.
   */
  static forRootAsync(options: typeof ASYNC_OPTIONS_TYPE): DynamicModule {
    // Without this check, Nest would report a confusing error about an internal dependency.
    if (!(options.useFactory ?? options.useClass ?? options.useExisting)) {
      throw new SwarmConfigurationError([
        'SwarmModule.forRootAsync() needs useFactory, useClass, or useExisting, such as { useFactory: () => ({ cluster: "shop" }) }',
      ]);
    }
    return { module: SwarmModule, imports: [SwarmCoreModule.forRootAsync(options)] };
  }

  /**
   * Tells the node that the application has started. This hook runs last, because Nest starts modules in the
   * reverse of their shutdown order.
   */
  onApplicationBootstrap(): void {
    this.lifecycle?.applicationStarted();
  }

  async onModuleDestroy(): Promise<void> {
    await this.lifecycle?.handOff();
  }

  beforeApplicationShutdown(): void {
    this.lifecycle?.serversClosing();
  }

  /**
   * Stops the node. Nest calls this after the application's servers have closed, so no request still needs
   * the node.
   */
  async onApplicationShutdown(): Promise<void> {
    await this.lifecycle?.stop();
  }
}
