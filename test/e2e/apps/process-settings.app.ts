// Uses a stored worker and its group, and prints the replies. With EXHAUST, it then dials that address without a file descriptor.
import 'reflect-metadata';
import { openSync } from 'node:fs';
import { devNull } from 'node:os';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { staticPeers, SwarmGroups, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { memoryStore } from 'nestjs-swarm/testing';

const { EXHAUST } = process.env;

@SwarmWorker()
class Counter {
  @SwarmState() total = 0;

  @MessagePattern('add')
  async add() {
    return ++this.total;
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({
      secret: 'a secret that all of these nodes share',
      node: { host: '127.0.0.1', port: 0 },
      discovery: EXHAUST ? [staticPeers([EXHAUST])] : [],
      store: memoryStore(),
      callTimeoutMs: 30_000,
    }),
  ],
  providers: [Counter],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule);
const groups = app.get(SwarmGroups);
await Promise.all(
  ['a', 'b', 'c'].map(async (name) =>
    groups.join('all', await app.get(SwarmRegistry).register(name, Counter)),
  ),
);
console.log(`replies ${String(await groups.multiCall('all', 'add'))}`);

if (EXHAUST)
  // A dial that was under way frees its descriptor later.
  setInterval(() => {
    try {
      for (;;) openSync(devNull, 'r');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error;
    }
  }, 50);
