// Runs a node with OpenTelemetry's real `pg` instrumentation.
import { MessagePattern } from '@nestjs/microservices';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import type { Pool } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { openTelemetry } from '../../../lib/opentelemetry/index.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { bootApp } from '../../support/boot-app.js';
import { DatabaseServer, whyNoServer } from '../stores/support/database-server.js';
import { hasClients, requireClient } from '../support/clients.js';
import { PATIENCE_MS } from '../support/patience.js';

/** It outlasts a heartbeat, so that one of the store's statements has to wait for its connection. */
const QUERY = 'select pg_sleep(1.5)';

let pool: Pool;

@SwarmWorker()
class Cart {
  @SwarmState() items = 0;

  @MessagePattern('add')
  async add() {
    await pool.query(QUERY);
    return ++this.items;
  }
}

it.skipIf(!hasClients || whyNoServer('postgres') !== undefined)(
  "traces a handler's queries, but not the store's statements on the same pool",
  async () => {
    const exporter = new InMemorySpanExporter();
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
    provider.register();
    const { PgInstrumentation } = requireClient('@opentelemetry/instrumentation-pg');
    new PgInstrumentation().setTracerProvider(provider);
    const server = await DatabaseServer.postgres();
    onTestFinished(() => server.end());
    // With one connection, the handler's query uses one that the store has opened.
    pool = new (requireClient('pg').Pool)({ host: server.host, port: server.port, user: 'postgres', max: 1 });
    onTestFinished(() => pool.on('error', () => undefined).end());

    const options = { discovery: [], callTimeoutMs: PATIENCE_MS, telemetry: openTelemetry() };
    const imports = [SwarmModule.forRoot({ ...options, store: postgresStore(pool) })];
    const app = await bootApp({ imports, providers: [Cart] });
    await app.get(SwarmRegistry).ref('cart', Cart).call('add');
    await app.close();

    await provider.forceFlush();
    const spans = exporter.getFinishedSpans();
    expect(
      spans.flatMap(({ attributes }) => attributes['db.query.text'] ?? attributes['db.statement'] ?? []),
    ).toEqual([QUERY]);
    expect(new Set(spans.map((span) => span.spanContext().traceId)).size).toBe(1);
  },
);
