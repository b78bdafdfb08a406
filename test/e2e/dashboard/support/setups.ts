// The ways in which an application serves the dashboard: its HTTP adapter, its store, and what is in front of it.
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import { pipeline } from 'node:stream';
import type { AbstractHttpAdapter } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import { Pool } from 'pg';
import type { StateStore } from '../../../../lib/index.js';
import { memoryStore, postgresStore } from '../../../support/all-stores.js';
import { DatabaseServer } from '../../stores/support/database-server.js';
import { freePort } from '../../../support/free-port.js';
import { databaseKinds } from '../../support/databases.js';

const PREFIX = '/tools';

export interface Setup {
  adapter(): AbstractHttpAdapter;
  /** Returns the store for one node. */
  store(): StateStore;
  /** Resolves to the URL at which an operator reaches the dashboard that is served at `url`. */
  publish(url: string): Promise<string>;
  /** Call this after the applications have closed. */
  close(): Promise<void>;
}

export const SETUPS: ReadonlyArray<readonly [name: string, open: () => Promise<Setup>]> = [
  ['Express', plainSetup],
  ...(databaseKinds.includes('postgres')
    ? [['Fastify and PostgreSQL, behind a proxy with a path prefix', proxiedSetup] as const]
    : []),
];

async function plainSetup(): Promise<Setup> {
  const store = memoryStore();
  return {
    adapter: () => new ExpressAdapter(),
    store: () => store,
    publish: async (url) => url,
    close: async () => undefined,
  };
}

async function proxiedSetup(): Promise<Setup> {
  const database = await DatabaseServer.postgres();
  // Connections that are still closing report an error when the server stops.
  const pool = new Pool({ host: database.host, port: database.port, user: 'postgres' }).on(
    'error',
    () => undefined,
  );
  const proxies: Server[] = [];
  return {
    adapter: () => new FastifyAdapter({ forceCloseConnections: true }),
    store: () => postgresStore(pool),
    async publish(url) {
      const [{ origin, pathname }, port] = [new URL(url), await freePort()];
      proxies.push(proxyTo(origin).listen(port, '127.0.0.1'));
      await once(proxies.at(-1)!, 'listening');
      return `http://127.0.0.1:${port}${PREFIX}${pathname}`;
    },
    async close() {
      for (const proxy of proxies) proxy.close().closeAllConnections();
      await pool.end();
      await database.end();
    },
  };
}

/** Forwards only the requests under `PREFIX`, without it, and keeps their `Host` header. */
function proxyTo(origin: string): Server {
  return createServer((incoming, outgoing) => {
    const { url = '', method, headers } = incoming;
    if (!url.startsWith(`${PREFIX}/`)) return void outgoing.writeHead(404).end();
    const forwarded = request(origin + url.slice(PREFIX.length), { method, headers }, (response) => {
      outgoing.writeHead(response.statusCode!, response.headers);
      // A page that leaves ends its stream, which closes both sides.
      pipeline(response, outgoing, () => undefined);
    });
    incoming.pipe(forwarded.on('error', (error) => outgoing.destroy(error)));
  });
}
