import 'reflect-metadata';
import { Module, type ModuleMetadata, type Type } from '@nestjs/common';
import { DiscoveryModule, DiscoveryService, ModuleRef } from '@nestjs/core';
import { Test, type TestingModule } from '@nestjs/testing';
import { NestEnhancers } from '../../../../lib/nest/internals/nest-enhancers.js';
import type { SwarmContext } from '../../../../lib/kernel/workers/api/swarm-context.js';
import type { WorkerDefinition } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { type ExploredWorkers, WorkerExplorer } from '../../../../lib/nest/pipeline/worker.explorer.js';
import { MessageContext } from '../../../../lib/kernel/workers/handlers/message-context.js';

/** Creates an application without a node, and discovers its workers the way `SwarmModule` does. */
export async function explore(
  metadata: ModuleMetadata,
  inheritAppConfig = false,
  hasStore = false,
): Promise<ExploredWorkers & { explorer: WorkerExplorer; app: TestingModule }> {
  class AppModule {}
  Module({ ...metadata, imports: [DiscoveryModule, ...(metadata.imports ?? [])] })(AppModule);
  const app = await Test.createTestingModule({ imports: [AppModule] }).compile();
  const enhancers = new NestEnhancers(app.get(ModuleRef), inheritAppConfig);
  const explorer = new WorkerExplorer(app.get(DiscoveryService, { strict: false }), enhancers, hasStore);
  return { ...(await explorer.explore()), explorer, app };
}

/** Returns the worker errors that an application would report at bootstrap. */
export async function problemsOf(
  metadata: ModuleMetadata,
  inheritAppConfig = false,
): Promise<readonly string[]> {
  return (await explore(metadata, inheritAppConfig)).problems;
}

/** Returns the definition of an application's only worker. */
export async function define(
  worker: Type<object>,
  metadata: ModuleMetadata = {},
  inheritAppConfig = false,
): Promise<WorkerDefinition> {
  const found = await explore(
    { ...metadata, providers: [worker, ...(metadata.providers ?? [])] },
    inheritAppConfig,
  );
  if (found.problems.length > 0) throw new Error(found.problems.join('\n'));
  return [...found.definitions.values()][0]!;
}

/** Creates the `SwarmContext` for one message. */
export function message(pattern = 'test'): SwarmContext {
  const methods = {
    onCallerGone: () => () => undefined,
    track: MessageContext.prototype.track,
    untilAbandoned: (work: unknown) => work,
  };
  const fields = { worker: {}, pattern, from: 'a@127.0.0.1:1', deadline: undefined, ...methods };
  return fields as unknown as SwarmContext;
}

/** Invokes a handler on an instance through its worker definition. */
export async function send(
  definition: WorkerDefinition,
  instance: object,
  pattern: string,
  data?: unknown,
): Promise<unknown> {
  return definition.handler(pattern)!.invoke(instance, data, message(pattern));
}
