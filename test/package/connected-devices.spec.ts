// Runs docs/recipes/connected-devices.md on two nodes, with real WebSockets.
import { on, once } from 'node:events';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Type } from '@nestjs/common';
import { WsAdapter } from '@nestjs/platform-ws';
import {
  staticPeers,
  SwarmCluster,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  WorkerNotFoundError,
} from 'nestjs-swarm';
import { filter, firstValueFrom } from 'rxjs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { PATIENCE_MS } from '../e2e/support/patience.js';
import { bootServer } from '../support/boot-app.js';
import { compilePage } from './support/compiled-page.js';
import { AUTHENTICATE } from './support/pages.js';

const COMMAND = { id: 'c1', action: 'reset' };

interface Commands {
  toDevice(device: string, command: object): Promise<unknown>;
  toAll(command: object): Promise<unknown[]>;
}

let folder: string;

beforeAll(async () => {
  folder = await compilePage('docs/recipes/connected-devices.md', {
    'src/fleet/authenticate.ts': AUTHENTICATE,
  });
});
afterAll(() => rm(folder, { recursive: true, force: true }));

async function startNode(peers: string[]) {
  const load = (file: string) => import(pathToFileURL(join(folder, `src/fleet/${file}.js`)).href);
  const { CommandsService } = (await load('commands.service')) as { CommandsService: Type<Commands> };
  const timeouts = {
    callTimeoutMs: PATIENCE_MS,
    registerTimeoutMs: PATIENCE_MS,
    suspectAfterMs: PATIENCE_MS,
  };
  const discovery = peers.length > 0 ? [staticPeers(peers)] : [];
  const app = await bootServer(
    {
      imports: [SwarmModule.forRoot({ cluster: 'connected-devices', discovery, ...timeouts })],
      providers: [CommandsService, ...Object.values<Type>(await load('fleet.gateway'))],
    },
    {
      forceCloseConnections: false,
      beforeListen: (created) => created.useWebSocketAdapter(new WsAdapter(created)),
    },
  );
  return { app, url: await app.getUrl(), cluster: app.get(SwarmCluster), commands: app.get(CommandsService) };
}

async function startNodes() {
  const a = await startNode([]);
  const b = await startNode([a.cluster.self.id.split('@')[1]!]);
  for (const { cluster } of [a, b]) await cluster.ready({ nodes: 2 });
  return [a, b] as const;
}

function open({ url }: { url: string }, authorization: string) {
  const socket = new WebSocket(`${url}/devices`, { headers: { authorization } });
  const messages = on(socket, 'message');
  const send = (event: string, data: unknown) => socket.send(JSON.stringify({ event, data }));
  const next = async () => JSON.parse(String((await messages.next()).value[0])) as unknown;
  const confirm = async () => {
    expect(await next()).toEqual({ event: 'command', data: COMMAND });
    send('done', COMMAND.id);
  };
  return { socket, closed: once(socket, 'close'), send, next, confirm };
}

async function connect(node: { url: string }, id: string) {
  const device = open(node, id);
  expect(await device.next()).toEqual({ event: 'ready' });
  return device;
}

it('reaches a device by name and by group after it has reconnected, and counts its reading once', async () => {
  const [a, b] = await startNodes();
  const devices = [];
  for (const node of [a, b]) {
    const device = await connect(node, 'lamp');
    device.send('reading', { id: 'r1', value: 5 });
    expect(await device.next()).toEqual({ event: 'recorded', data: 'r1' });
    devices.push(device);
  }
  await devices[0]!.closed;
  expect(await a.app.get(SwarmRegistry).call('meter:lamp', 'add', 0)).toBe(5);
  await Promise.all([a.commands.toDevice('lamp', COMMAND), devices[1]!.confirm()]);
  const [outcomes] = await Promise.all([b.commands.toAll(COMMAND), devices[1]!.confirm()]);
  expect(outcomes).toMatchObject([{ value: true }]);
});

it('frees the name of a socket that closed before it was registered', async () => {
  const node = await startNode([]);
  const stopped = firstValueFrom(node.cluster.events$.pipe(filter(({ type }) => type === 'worker-stopped')));
  const { socket } = open(node, 'gone');
  await once(socket, 'open');
  socket.close();
  await stopped;
  await expect(node.commands.toDevice('gone', COMMAND)).rejects.toThrow(WorkerNotFoundError);
  expect(node.app.get(SwarmGroups).members('devices')).toEqual([]);
});

it('sends devices from a drained node to another', async () => {
  const [a, b] = await startNodes();
  const first = await connect(a, 'lamp');
  await a.cluster.drain();
  await first.closed;
  await open(a, 'lamp').closed;
  const device = await connect(b, 'lamp');
  const [reply] = await Promise.all([b.commands.toDevice('lamp', COMMAND), device.confirm()]);
  expect(reply).toBe(true);
});
