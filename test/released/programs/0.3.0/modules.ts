// Written against 0.3.0. Never changed: see the README of the folder above.
import { AsyncLocalStorage } from 'node:async_hooks';
import { type CanActivate, SetMetadata } from '@nestjs/common';
import { Redis } from 'ioredis';
import {
  type ContextStorage,
  localMachine,
  type LocalMachineOptions,
  SwarmModule,
  SwarmTelemetry,
} from 'nestjs-swarm';
import type { SwarmDashboardOptions } from 'nestjs-swarm/dashboard';
import { openTelemetry, SwarmTelemetry as ReexportedTelemetry } from 'nestjs-swarm/opentelemetry';
import { redisStore, type RedisStoreOptions } from 'nestjs-swarm/redis';

const user = new AsyncLocalStorage<string>();
const locale = new AsyncLocalStorage<{ readonly locale: string }>();
const language: ContextStorage<string> = {
  getStore: () => locale.getStore()?.locale,
  run: (value, callback) => locale.run({ locale: value }, callback),
};

const local: LocalMachineOptions = { folder: undefined };
const redis: RedisStoreOptions = { prefix: 'app:' };
const telemetry: ReexportedTelemetry = openTelemetry();

export const provider = { provide: SwarmTelemetry, useValue: telemetry };

export const modules = [
  SwarmModule.forRoot({
    node: { zone: 'eu-west-1a' },
    discovery: [localMachine(local)],
    store: redisStore(new Redis(), redis),
  }),
  SwarmModule.forRoot({ propagate: { user, language }, telemetry }),
  SwarmModule.forRoot({ node: { zone: undefined }, propagate: undefined, telemetry: undefined }),
  SwarmModule.forRootAsync({
    inject: [SwarmTelemetry],
    useFactory: (injected: SwarmTelemetry) => ({ telemetry: injected }),
  }),
];

class AdminGuard implements CanActivate {
  canActivate(): boolean {
    return user.getStore() === 'admin';
  }
}

export const dashboards: SwarmDashboardOptions[] = [
  { guards: [AdminGuard], decorators: [SetMetadata('isPublic', true)], showState: true },
  { guards: [AdminGuard], decorators: undefined, showState: undefined },
];
