// Written against 0.2.0. Never changed: see the README of the folder above.
import { type CanActivate, Injectable, Module } from '@nestjs/common';
import { type DiscoveryContext, SwarmModule, type SwarmModuleOptions } from 'nestjs-swarm';
import { SwarmDashboardModule, type SwarmDashboardOptions } from 'nestjs-swarm/dashboard';
import { Reports } from './jobs.js';
import { Cart, Counter } from './workers.js';

@Injectable()
class AdminGuard implements CanActivate {
  canActivate(): boolean {
    return false;
  }
}

@Module({ providers: [AdminGuard], exports: [AdminGuard] })
class AuthModule {}

const options: SwarmModuleOptions = {
  node: { port: 30_946, listenPort: 7946 },
  drain: { noticeMs: 5_000 },
  maxBackupBytes: 1 << 30,
};

const dashboard: SwarmDashboardOptions = {
  path: 'admin/swarm',
  guards: [AdminGuard, { canActivate: () => true }],
  imports: [AuthModule],
  actions: true,
};

@Module({
  imports: [
    SwarmModule.forRoot(options),
    SwarmDashboardModule.forRoot(dashboard),
    SwarmDashboardModule.forRoot({ guards: [AdminGuard] }),
  ],
  providers: [Cart, Counter, Reports],
})
export class AppModule {}

export function warnOfNoPeers(context: DiscoveryContext): void {
  context.warn?.('the list of peers is empty');
}
