// A node of a small shop whose workers can be made hot, slow, or broken. It serves the real dashboard.
import { type INestApplication, Injectable, NotFoundException } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { ExpressAdapter } from '@nestjs/platform-express';
import { Test } from '@nestjs/testing';
import { SwarmDashboardModule, type SwarmDashboardOptions } from '../../../../lib/dashboard/index.js';
import {
  SwarmCluster,
  SwarmCron,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmState,
  SwarmWorker,
  staticPeers,
} from '../../../../lib/index.js';
import type { Setup } from './setups.js';
import { everybody } from './dashboard.app.js';

/** What `Order.wait` waits for, by the name that its caller passes. */
export const gates = new Map<string, Promise<unknown>>();

@SwarmWorker()
export class Order {
  @SwarmState() private readonly items = new Map<string, number>();

  @MessagePattern('add')
  add(item: string): void {
    this.items.set(item, (this.items.get(item) ?? 0) + 1);
  }

  @MessagePattern('wait')
  async wait(gate: string): Promise<void> {
    await gates.get(gate);
  }

  @MessagePattern('pay')
  pay(): never {
    throw new Error('card declined');
  }

  @MessagePattern('invoice')
  invoice(): never {
    throw new NotFoundException();
  }
}

@SwarmWorker({ idleMs: 200 })
export class Cart {
  @SwarmState() private readonly items = new Set<string>();

  @MessagePattern('add')
  add(item: string): void {
    this.items.add(item);
  }
}

@Injectable()
export class Reports {
  runs = 0;

  @SwarmCron('0 0 29 2 *')
  send(): void {
    this.runs++;
  }
}

export interface Shop {
  readonly app: INestApplication;
  /** The dashboard's URL. */
  readonly url: string;
  /** Requests a JSON route, and resolves to the response's body, whatever its status. */
  ask<T>(route: string, method?: string): Promise<T>;
}

/** Starts a node, and waits until it has joined `peer`. */
export async function startShop(
  options: SwarmModuleOptions,
  dashboard: Partial<SwarmDashboardOptions> = {},
  peer?: Shop,
  setup?: Setup,
): Promise<Shop> {
  const other = peer?.app.get(SwarmCluster).self;
  const discovery = other ? [staticPeers([`${other.host}:${other.port}`])] : [];
  const module = await Test.createTestingModule({
    imports: [
      SwarmModule.forRoot({
        cluster: 'shop',
        discovery,
        callTimeoutMs: 60_000,
        drain: { timeoutMs: 2_000 },
        ...options,
      }),
      SwarmDashboardModule.forRoot({ guards: [everybody], ...dashboard }),
    ],
    providers: [Order, Cart, Reports],
  }).compile();
  const adapter = setup?.adapter() ?? new ExpressAdapter();
  const app = module.createNestApplication(adapter, { logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
  await app.get(SwarmCluster).ready({ nodes: peer ? 2 : 1 });
  const own = `${await app.getUrl()}/swarm`;
  const url = (await setup?.publish(own)) ?? own;
  return {
    app,
    url,
    ask: async <T>(route: string, method = 'GET') =>
      (await fetch(`${url}/api/${route}`, { method })).json() as Promise<T>,
  };
}
