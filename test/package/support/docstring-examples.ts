// Builds one program from the `@example` blocks in lib/, by putting each into the code that it assumes.
import { readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { textOf } from './pages.js';
import { root } from './run.js';

/** The examples that the program doesn't contain, with the names of their source files. */
export const unusedExamples = readdirSync(`${root}lib`, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts'))
  .flatMap((file) =>
    Array.from(textOf(`lib/${file}`).matchAll(/@example(.*?)\*\//gs), ([, rest = '']) => {
      const text = rest.replaceAll(/^ *\* ?/gm, '');
      const code = /```ts\n(.*?)```/s.exec(text)?.[1] ?? text.split(/^@/m)[0]!;
      return { file: basename(file, '.ts'), code: code.trim() };
    }),
  );

/** Returns a source file's next example. */
function example(file: string): string {
  const index = unusedExamples.findIndex((found) => found.file === file);
  if (index < 0) throw new Error(`${file}.ts has no example`);
  return unusedExamples.splice(index, 1)[0]!.code;
}

export const PROGRAM = `
import { AsyncLocalStorage } from 'node:async_hooks';
import { Injectable } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { HealthCheckService } from '@nestjs/terminus';
import {
  type DieReason, DurableTask, type HandoffDecision, OnHandoff, Presence, ReadOnly, resume, staticQuorumRing, SwarmCluster,
  SwarmContext, SwarmCron, SwarmFeed, SwarmList, SwarmMap, SwarmModule, type SwarmModuleOptions, SwarmOutput, SwarmPresence,
  SwarmRegistry, SwarmSingleton, SwarmState, SwarmTask, type SwarmTick, SwarmWorker, TaskOutput,
} from 'nestjs-swarm';
import { openTelemetry } from 'nestjs-swarm/opentelemetry';
import { createTestWorker, SwarmTestCluster } from 'nestjs-swarm/testing';
import { Subject } from 'rxjs';

type Line = string;
type Bid = number;
type Cursor = number;
type User = string;
const parseCursor = Number;

/** What the examples have done to their collaborators. */
export const log: unknown[] = [];

export class Mailer {
  async send(...args: [to: string, idempotencyKey?: string]) { log.push(args); }
}

@SwarmWorker()
export class Customer {
  @SwarmState() isWelcomed = false;
  constructor(private readonly mailer: Mailer) {}
  ${example('durable-task')}
  ${example('swarm-task.decorator')}
  @MessagePattern('join') join(email: string) { this.welcome.start(email); this.remind.start(email); }
}

@SwarmWorker()
export class Order {
  constructor(private readonly mailer: Mailer) {}
  @MessagePattern('place') place(@Ctx() ctx: SwarmContext) { ${example('worker-context')} }
  @MessagePattern('expire') expire() { return this.mailer.send('expired'); }
  @MessagePattern('report') report(data: { format: string }) {}
}

export async function testOrder(mailer: Mailer) { ${example('test-worker')} }

@SwarmWorker()
export class Room {
  ${example('swarm-list')}
  ${example('swarm-map')}
  ${example('swarm-feed.decorator')}
  ${example('presence')}
  ${example('task-output')}
  @MessagePattern('post') post(line: Line) {
    this.lines.push(line);
    this.members.set('ann', { posts: this.lines.length });
    this.bids.next(this.lines.length);
    return [[...this.lines], [...this.members]];
  }
}

@SwarmWorker()
export class Canvas {
  ${example('swarm-presence.decorator')}
  ${example('swarm-output.decorator')}
}

export class Money {
  constructor(readonly cents: number) {}
}

@SwarmWorker()
export class Cart {
  ${example('swarm-state.decorator')}
  ${example('read-only.decorator')}
}

@SwarmWorker({ ${example('swarm-worker-options')} })
export class Board {
  @SwarmState() tags: string[] = [];
}

@SwarmWorker()
export class DeviceWorker {
  total = 0;
  private readonly file = { close: async () => void log.push('closed') };
  private startTimer() { log.push('started'); }
  ${example('on-handoff.decorator')}
  @MessagePattern('add') add(amount: number) { return (this.total += amount); }
}

export class AppModule {
  static with(options: SwarmModuleOptions) {
    return { module: AppModule, imports: [SwarmModule.forRoot(options)], providers: [DeviceWorker] };
  }
}

export async function testCluster() { ${example('swarm-test-cluster')} }

@Injectable()
export class Reports {
  private readonly reports = { send: async (at: Date, options: { signal: AbortSignal }) => void log.push(at) };
  ${example('swarm-cron.decorator')}
}

@Injectable()
export class Consumer {
  private readonly orders = { async *read(options: { signal: AbortSignal }) { yield 'order'; } };
  private async handle(order: string) { log.push(order); }
  ${example('swarm-singleton.decorator')}
}

@Injectable()
export class Readiness {
  constructor(private readonly health: HealthCheckService, private readonly cluster: SwarmCluster) {}
  check() { return ${example('swarm-cluster.service')} }
}

export function withQuorum() { return ${example('static-quorum-ring-strategy')} }
export function withTelemetry() { return ${example('index')} }
export function withContext() { return SwarmModule.forRoot({ propagate: ${example('swarm-options')} }); }
`;
