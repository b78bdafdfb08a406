// An `EventTarget` rethrows its listener's rejection as an uncaught exception, which only a real process shows.
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { root } from '../../package/support/run.js';
import { PATIENCE_MS } from '../support/patience.js';

const PROGRAM = `
import 'reflect-metadata';
import { setImmediate } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import Database from 'libsql';
import { SwarmGroups, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { sqliteStore } from 'nestjs-swarm/sqlite';

const database = new Database(':memory:');
let failed, isRestart = false;
const failure = new Promise((resolve) => (failed = resolve));

/** Runs the work in a listener that doesn't catch its error. */
function inListener(work) {
  const socket = new EventTarget();
  socket.addEventListener('close', () => work().catch((error) => (failed(error), Promise.reject(error))));
  socket.dispatchEvent(new Event('close'));
}

class Device {
  count = 0;
  add() {
    this.count++;
  }
  onWorkerStart(worker) {
    if (!isRestart) return;
    database.exec('pragma query_only = true');
    inListener(() => worker.leave('g'));
    return new Promise(() => {});
  }
}
SwarmState()(Device.prototype, 'count');
MessagePattern('add')(Device.prototype, 'add', Object.getOwnPropertyDescriptor(Device.prototype, 'add'));
SwarmWorker()(Device);

class App {}
const options = { cluster: 'listeners', node: { port: 0 }, store: sqliteStore(database, { acceptDataLoss: true }), registerTimeoutMs: 3000 };
Module({ imports: [SwarmModule.forRoot(options)], providers: [Device] })(App);
const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false });
const swarm = app.get(SwarmRegistry);
const device = swarm.ref('device', Device);
await device.call('add');
await app.get(SwarmGroups).join('g', device);
isRestart = true;
swarm.restart('device').catch(() => {});
const { code } = await failure;
await setImmediate();
console.log('survived', code);
inListener(() => Promise.reject(new Error('unrelated')));`;

it("survives a listener's refused leave(), but not the application's own error", () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', PROGRAM], {
    cwd: root,
    encoding: 'utf8',
    timeout: PATIENCE_MS,
  });
  expect([status, stdout, stderr]).toEqual([
    1,
    'survived ERR_SWARM_OPERATION_TIMEOUT\n',
    expect.stringContaining('Error: unrelated'),
  ]);
});
