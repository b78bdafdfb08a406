import { Injectable, Module, type ModuleMetadata } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { describe, expect, it } from 'vitest';
import {
  SwarmCluster,
  SwarmConfigurationError,
  SwarmGroups,
  SwarmModule,
  type SwarmModuleOptions,
  type SwarmOptionsFactory,
  SwarmRegistry,
  SwarmWorker,
} from '../../../../lib/index.js';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { TEST_PARTS } from '../../../../lib/nest/module/test-parts.js';
import { MemoryNetwork } from '../../../../lib/transport/memory/memory-network.js';
import { bootApp } from '../../../support/boot-app.js';

@SwarmWorker()
class Device {
  @MessagePattern('ping')
  ping(): string {
    return 'pong';
  }
}

/** Enough operations to take about a second. */
const MORE_THAN_A_TICK = 50_000;

const lines: string[] = [];
const note = (line: string): void => void lines.push(line);

function options(more: SwarmModuleOptions = {}): SwarmModuleOptions {
  return {
    cluster: 'shop',
    node: { name: 'api-1', port: 7946 },
    ...more,
    [TEST_PARTS]: {
      transport: new MemoryNetwork(new NodeRuntime()).transport({ host: '127.0.0.1', port: 7946 }),
      logger: { error: note, log: note, warn: note, debug() {}, verbose() {} },
    },
  } as SwarmModuleOptions;
}

async function problemsOf(metadata: ModuleMetadata): Promise<readonly string[]> {
  const error: unknown = await bootApp(metadata).catch((reason: unknown) => reason);
  if (!(error instanceof SwarmConfigurationError)) throw error;
  return error.faults;
}

class Factory implements SwarmOptionsFactory {
  createSwarmOptions(): SwarmModuleOptions {
    return options({ cluster: 'by-class' });
  }
}

@Module({
  providers: [Factory, { provide: 'CLUSTER', useValue: 'by-factory' }],
  exports: [Factory, 'CLUSTER'],
})
class ConfigModule {}

describe('SwarmModule', () => {
  it('provides its services globally and logs one line at startup', async () => {
    @Injectable()
    class Somewhere {
      constructor(
        readonly registry: SwarmRegistry,
        readonly groups: SwarmGroups,
        readonly cluster: SwarmCluster,
      ) {}
    }
    @Module({ providers: [Somewhere, Device] })
    class FeatureModule {}
    lines.length = 0;
    const app = await bootApp({ imports: [FeatureModule, SwarmModule.forRoot(options())] });
    const { registry, cluster } = app.get(Somewhere, { strict: false });
    expect(lines).toEqual([
      'Swarm "shop": api-1@127.0.0.1:7946 is up, alone (no discovery is configured), hosting Device',
    ]);
    expect(await (await registry.register('a', Device)).call('ping')).toBe('pong');
    expect(cluster.self.id).toBe('api-1@127.0.0.1:7946');
    await app.close();
  });

  it.each([
    [
      'useFactory',
      { useFactory: async (cluster: string) => options({ cluster }), inject: ['CLUSTER'] },
      'by-factory',
    ],
    ['useClass', { useClass: Factory }, 'by-class'],
    ['useExisting', { useExisting: Factory }, 'by-class'],
  ])('accepts options from %s', async (_title, how, cluster) => {
    lines.length = 0;
    const app = await bootApp({ imports: [SwarmModule.forRootAsync({ imports: [ConfigModule], ...how })] });
    expect(lines[0]).toContain(`Swarm "${cluster}"`);
    await app.close();
  });

  it('rejects forRootAsync without useFactory, useClass, or useExisting', () => {
    expect(() => SwarmModule.forRootAsync({ imports: [ConfigModule] })).toThrow(
      'needs useFactory, useClass, or useExisting',
    );
  });

  it('reports all problems with options, workers, and imports in one error', async () => {
    const invalid = options({ acks: -1, hartbeatMs: 1 } as SwarmModuleOptions);
    expect(
      await problemsOf({
        imports: [SwarmModule.forRoot(invalid), SwarmModule.forRoot(options())],
        controllers: [Device],
      }),
    ).toEqual([
      expect.stringContaining('SwarmModule.forRoot() is imported 2 times'),
      expect.stringContaining('acks must be a whole number'),
      expect.stringContaining('hartbeatMs is not a known option; did you mean heartbeatMs?'),
      expect.stringContaining("Device is a worker, but it's listed in the controllers of AppModule"),
    ]);
  });

  it('reports a missing forRoot', async () => {
    expect(await problemsOf({ imports: [SwarmModule] })).toEqual([
      expect.stringContaining('SwarmModule.forRoot()'),
    ]);
  });

  it('closes a testing module that was compiled but never started', async () => {
    const app = await Test.createTestingModule({
      imports: [SwarmModule.forRoot(options())],
      providers: [Device],
    }).compile();
    expect(() => app.get(SwarmRegistry, { strict: false }).count()).toThrow('not started');
    await app.close();
  });

  it('runs several applications in one process', async () => {
    const apps = await Promise.all(
      [1, 2].map(() => bootApp({ imports: [SwarmModule.forRoot(options())], providers: [Device] })),
    );
    await Promise.all(
      apps.map(async (app) => {
        const ref = await app.get(SwarmRegistry, { strict: false }).register('same', Device);
        expect(await ref.call('ping')).toBe('pong');
      }),
    );
    await Promise.all(apps.map((app) => app.close()));
  });

  it.each<[string, (registry: SwarmRegistry, count: number, groups: SwarmGroups) => Promise<unknown>]>([
    ['calls a local worker', (registry) => registry.call('lamp', 'ping')],
    ['calls an unknown name', (registry) => registry.call('nobody', 'ping').catch(() => undefined)],
    [
      'sends an unserializable payload',
      (registry) => registry.call('lamp', 'ping', () => 1).catch(() => undefined),
    ],
    ['locates an unknown name', (registry) => registry.locate('nobody')],
    [
      'registers a name that is taken',
      (registry) => registry.register('lamp', Device).catch(() => undefined),
    ],
    ['calls registerOrGet for an existing worker', (registry) => registry.registerOrGet('lamp', Device)],
    ['unregisters an unknown name', (registry) => registry.unregister('nobody')],
    ['joins the same group', (_, _count, groups) => groups.join('lamps', 'lamp')],
    ['calls an empty group', (_, _count, groups) => groups.multiCall('nobody', 'ping')],
    ['registers new names', (registry, count) => registry.register(`lamp-${count}`, Device)],
  ])("doesn't starve the event loop if a single node repeatedly %s", async (_, ask) => {
    const app = await bootApp({ imports: [SwarmModule.forRoot(options())], providers: [Device] });
    const registry = app.get(SwarmRegistry);
    await registry.register('lamp', Device);
    const timer = { isDue: false };
    setTimeout(() => (timer.isDue = true), 1);
    for (let count = 0; !timer.isDue && count < MORE_THAN_A_TICK; count++)
      await ask(registry, count, app.get(SwarmGroups));
    expect(timer.isDue).toBe(true);
    await app.close();
  });

  it("releases its resources if the node can't start", async () => {
    const network = new MemoryNetwork(new NodeRuntime());
    const taken = (): SwarmModuleOptions =>
      ({
        ...options(),
        [TEST_PARTS]: { transport: network.transport({ host: '127.0.0.1', port: 1 }) },
      }) as SwarmModuleOptions;
    const app = await bootApp({ imports: [SwarmModule.forRoot(taken())] });
    await expect(bootApp({ imports: [SwarmModule.forRoot(taken())] })).rejects.toThrow();
    await app.close();
    const again = await bootApp({ imports: [SwarmModule.forRoot(taken())] });
    await again.close();
  });
});
