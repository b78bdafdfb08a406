import {
  Global,
  Injectable,
  Module,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
  type OnModuleInit,
  type Type,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { afterEach, describe, expect, it } from 'vitest';
import { NotStartedError, SwarmModule, SwarmRegistry } from '../../../../lib/index.js';
import type { KernelParts } from '../../../../lib/kernel/assembly/kernel-parts.js';
import type { KernelOptions } from '../../../../lib/kernel/assembly/kernel-options.js';
import { KernelNode } from '../../../../lib/kernel/assembly/kernel-node.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { TEST_PARTS } from '../../../../lib/nest/module/test-parts.js';
import { MemoryNetwork } from '../../../../lib/transport/memory/memory-network.js';
import { bootApp } from '../../../support/boot-app.js';

let steps: string[] = [];

afterEach(() => {
  steps = [];
});

class Tracing extends KernelNode {
  override async start(): Promise<void> {
    await super.start();
    steps.push('node started');
  }
  override applicationStarted(): void {
    super.applicationStarted();
    steps.push('node takes workers');
  }
  override async handOff(): Promise<void> {
    await super.handOff();
    if (steps.at(-1) !== 'workers gone') steps.push('workers gone');
  }
  override async stop(): Promise<void> {
    await super.stop();
    if (steps.at(-1) !== 'node stopped') steps.push('node stopped');
  }
}

function swarmOptions(): object {
  return {
    cluster: 'test',
    [TEST_PARTS]: {
      transport: new MemoryNetwork(new NodeRuntime()).transport({ host: '127.0.0.1', port: 1 }),
      logger: { error() {}, log() {}, warn() {}, debug() {}, verbose() {} },
      createKernel: (options: KernelOptions, parts: KernelParts) => new Tracing(options, parts),
    },
  };
}

const swarm = () => SwarmModule.forRoot(swarmOptions());

/** Configures the swarm with a factory that injects a module's service. */
function swarmInjecting(module: Type<unknown>, imports: Array<Type<unknown>> = []) {
  const inject = Reflect.getMetadata('exports', module) as Array<Type<unknown>>;
  return SwarmModule.forRootAsync({ imports, inject, useFactory: swarmOptions });
}

/** Creates a module that records when its own hooks and its provider's hooks run. */
function traced(name: string, imports: unknown[] = [], isGlobal = false): Type<unknown> {
  abstract class Hooks implements OnModuleInit, OnApplicationBootstrap, OnModuleDestroy {
    abstract readonly label: string;
    onModuleInit(): void {}
    onApplicationBootstrap(): void {
      steps.push(`${this.label} starts`);
    }
    onModuleDestroy(): void {
      steps.push(`${this.label} ends`);
    }
    /** The last hook before the servers close. */
    beforeApplicationShutdown(): void {
      if (this.label === 'App') steps.push('servers close');
    }
    onApplicationShutdown(): void {
      if (this.label === 'App') steps.push('App is gone');
    }
  }
  @Injectable()
  class Service extends Hooks {
    readonly label = `${name} service`;
  }
  class Traced extends Hooks {
    readonly label = name;
  }
  Module({ imports: imports as never, providers: [Service], exports: [Service] })(Traced);
  if (isGlobal) Global()(Traced);
  Object.defineProperty(Traced, 'name', { value: name });
  return Traced;
}

describe.each<[string, (database: Type<unknown>, feature: Type<unknown>) => unknown[]]>([
  ['first', (database, feature) => [swarm(), database, feature]],
  ['last', (database, feature) => [database, feature, swarm()]],
  [
    'by a nested module',
    (database, feature) => [database, traced('Nested', [traced('Deep', [swarm()])]), feature],
  ],
  [
    'first, and again without options',
    (database, feature) => [swarm(), database, feature, traced('Plain', [SwarmModule])],
  ],
  ['as a global module', (database, feature) => [database, { ...swarm(), global: true }, feature]],
  ['with options from a global module', (database, feature) => [swarmInjecting(database), database, feature]],
  [
    'with options from a feature module',
    (database, feature) => [swarmInjecting(feature, [feature]), database, feature],
  ],
])('with SwarmModule imported %s', (_title, importsOf) => {
  it('starts the node before all other hooks, accepts workers after them, hands off first, and stops after the servers close', async () => {
    const database = traced('Database', [], true);
    const app = traced('App', importsOf(database, traced('Feature')));
    const context = await NestFactory.createApplicationContext(app, { logger: false, abortOnError: false });
    const started = [...steps];
    expect(started[0]).toBe('node started');
    expect(started.findIndex((step) => step === 'node takes workers')).toBe(
      started.filter((step) => step !== 'node takes workers').length,
    );
    expect(started).toEqual(
      expect.arrayContaining(['Database starts', 'Database service starts', 'App starts', 'Feature starts']),
    );
    steps = [];
    await context.close();
    expect(steps[0]).toBe('workers gone');
    expect(steps).toEqual(
      expect.arrayContaining(['Database ends', 'Database service ends', 'App ends', 'Feature ends']),
    );
    const ends = steps.filter((step) => step.endsWith(' ends'));
    expect(steps).toEqual(['workers gone', ...ends, 'servers close', 'node stopped', 'App is gone']);
  });
});

describe('before the node has started', () => {
  it('throws a NotStartedError that points to onApplicationBootstrap', async () => {
    const errors: unknown[] = [];
    @Injectable()
    class Early implements OnModuleInit, OnApplicationBootstrap {
      constructor(private readonly registry: SwarmRegistry) {
        this.use();
      }
      onModuleInit(): void {
        this.use();
      }
      onApplicationBootstrap(): void {
        this.use();
      }
      private use(): void {
        try {
          errors.push(this.registry.count());
        } catch (error) {
          errors.push(error);
        }
      }
    }
    const context = await bootApp({ imports: [swarm()], providers: [Early] });
    await context.close();
    expect(errors).toEqual([expect.any(NotStartedError), expect.any(NotStartedError), 0]);
    expect(String(errors[0])).toContain('onApplicationBootstrap');
  });
});
