// Tests the SQL stores while their database waits for a synchronous replica.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { Pool } from 'pg';
import { describe, it, type TestContext, vi } from 'vitest';
import { SwarmList, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import type { StateStore } from '../../../lib/stores/index.js';
import { mysqlStore } from '../../../lib/stores/mysql/mysql-store.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';
import { saveOf } from './support/batches.js';
import { nodeStore, TIMEOUT_MS } from './support/contract.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';
import { newPool, urlOf } from './support/mysql-clients.js';
import { faultsOf, warningsOf } from './support/requests.js';
import { insertAll } from './support/scan-contract.js';

const PATIENCE = { timeout: TIMEOUT_MS };
/** Long enough for a commit to time out, and for the node to find its own revision afterward. */
const CALL_MS = 8_000;
/** A short timeout for requests that are meant to stall. */
const STALL_MS = 1_200;
const NAMES = Array.from({ length: 12 }, (_, index) => `cart-${index}`);

@SwarmWorker()
class Ledger {
  @SwarmState() private readonly lines = new SwarmList<string>();

  @MessagePattern('add')
  add(@Payload() line: string): string[] {
    this.lines.push(line);
    return [...this.lines];
  }
}

async function ledgerOn(store: StateStore, { onTestFinished }: TestContext) {
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store })],
      providers: [Ledger],
    }),
  });
  onTestFinished(() => cluster.close());
  const ledger = cluster.app(0).get(SwarmRegistry).ref('ledger', Ledger);
  return { cluster, add: (line: string, timeoutMs = TIMEOUT_MS) => ledger.call('add', line, { timeoutMs }) };
}

async function mariadb({ onTestFinished }: TestContext, ...settings: string[]) {
  const server = await DatabaseServer.mysql('mariadb', undefined, [
    '--log-bin=log',
    '--sync-binlog=1',
    '--rpl-semi-sync-master-timeout=3600000',
    ...settings,
  ]);
  onTestFinished(() => server.end());
  const pool = (options?: object) => {
    const made = newPool(urlOf(server), options);
    // Ending a pool waits for its commits.
    onTestFinished(() => server.kill().then(() => made.end().catch(() => undefined)));
    return made;
  };
  const operator = pool();
  return { server, pool, sql: async (text: string) => (await operator.query(text))[0] };
}

/** Saves each name in a statement of its own, in three waves that all time out. */
async function saveInVain(store: StateStore, { expect }: TestContext) {
  const node = nodeStore(store);
  for (let first = 0; first < NAMES.length; first += 4) {
    const saves = NAMES.slice(first, first + 4).map((name) => node.save([saveOf(name, {}, 1)], STALL_MS));
    await Promise.all(saves.map((save) => expect(save).rejects.toThrow('could not save')));
  }
  return node;
}

describe.skipIf(whyNoServer('mariadb') !== undefined).concurrent('MariaDB', () => {
  it('keeps every acknowledged entry in a failover to a replica that was away', async (test) => {
    const [primary, replica] = await Promise.all([
      mariadb(test, '--server-id=1'),
      mariadb(test, '--server-id=2', '--rpl-semi-sync-slave-enabled'),
    ]);
    const [{ File, Position } = {}] = await primary.sql('show master status');
    await replica.sql(`change master to master_host = '${primary.server.host}', master_port = ${primary.server.port},
      master_user = 'app', master_log_file = '${String(File)}', master_log_pos = ${String(Position)}`);
    await primary.sql('set global rpl_semi_sync_master_enabled = 1');
    await replica.sql('start slave');
    const before = await ledgerOn(mysqlStore(primary.pool({ connectionLimit: 4 })), test);
    await before.add('first');

    await replica.sql('stop slave io_thread');
    await test.expect(before.add('second', CALL_MS)).rejects.toThrow();
    test.expect(await primary.sql('select value from swarm_workers_entries')).toHaveLength(2);
    await primary.server.kill();
    await before.cluster.kill(0);
    await vi.waitFor(async () => {
      const [status = {}] = await replica.sql('show slave status');
      test.expect(status['Exec_Master_Log_Pos']).toBe(status['Read_Master_Log_Pos']);
    }, PATIENCE);

    const after = await ledgerOn(mysqlStore(replica.pool()), test);
    test.expect(await after.add('third')).toEqual(['first', 'third']);
  });

  it('waits for the replica even if a claim changes nothing, and warns about the default wait point', async (test) => {
    const { pool, sql } = await mariadb(test);
    const node = nodeStore(mysqlStore(pool()));
    await insertAll(node, ['cart']);
    await sql('set global rpl_semi_sync_master_enabled = 1');
    test
      .expect(await warningsOf(mysqlStore(pool())))
      .toEqual([test.expect.stringContaining('is AFTER_COMMIT')]);
    await test
      .expect(node.claim([{ name: 'cart', fence: 1, node: 'a' }], STALL_MS))
      .rejects.toThrow('timed out');
    test.expect(await node.find(['cart'], TIMEOUT_MS)).toMatchObject([{ fence: 1 }]);
  });

  it("refuses a binary log that isn't synced", async (test) => {
    const { pool } = await mariadb(test, '--sync-binlog=0');
    test
      .expect(await faultsOf(mysqlStore(pool())))
      .toEqual([test.expect.stringContaining('sync_binlog is 0')]);
  });

  it('keeps at most four commits waiting, and continues when they end', async (test) => {
    const { pool, sql } = await mariadb(test, '--rpl-semi-sync-master-wait-point=AFTER_SYNC');
    const store = mysqlStore(pool());
    await insertAll(nodeStore(store), NAMES);
    await sql('set global rpl_semi_sync_master_enabled = 1');
    const node = await saveInVain(store, test);
    test
      .expect(
        await sql(
          `select 1 from information_schema.processlist where info like '/* nestjs-swarm %*/ commit%'`,
        ),
      )
      .toHaveLength(4);
    await sql('set global rpl_semi_sync_master_enabled = 0');
    test
      .expect(await node.save([saveOf(NAMES.at(-1)!, {}, 1)], TIMEOUT_MS))
      .toMatchObject([{ isDone: true }]);
  });
});

describe.skipIf(whyNoServer('postgres') !== undefined).concurrent('PostgreSQL', () => {
  /** Returns a store with rows, on a server whose synchronous standby is away. */
  async function withoutStandby({ onTestFinished, expect }: TestContext) {
    const server = await DatabaseServer.postgres();
    const open = () =>
      new Pool({ host: server.host, port: server.port, user: 'postgres' }).on('error', () => undefined);
    const [pool, operator] = [open(), open()];
    onTestFinished(() =>
      server
        .end()
        .then(() => Promise.all([pool.end(), operator.end()]))
        .then(() => undefined),
    );
    const setStandby = async (name: string): Promise<void> => {
      await operator.query(`alter system set synchronous_standby_names = '${name}'`);
      await operator.query('select pg_reload_conf()');
    };
    const store = postgresStore(pool);
    await insertAll(nodeStore(store), NAMES);
    await operator.query('create table probes ()');
    await setStandby('away');
    // The setting reaches the server's processes some time after the reload.
    const probe = { text: 'insert into probes default values', query_timeout: 500 };
    await vi.waitFor(() => expect(operator.query(probe)).rejects.toThrow('timeout'), PATIENCE);
    return { store, operator, setStandby };
  }

  it('grants no claim that the standby lacks', async (test) => {
    const { store } = await withoutStandby(test);
    const claim = nodeStore(store).claim([{ name: NAMES[0]!, fence: 2, node: 'b' }], STALL_MS);
    await test.expect(claim).rejects.toThrow('timed out');
  });

  it('keeps at most four commits waiting, and continues when they end', async (test) => {
    const { store, operator, setStandby } = await withoutStandby(test);
    const node = await saveInVain(store, test);
    const waiting = await operator.query(
      `select from pg_stat_activity where wait_event = 'SyncRep' and query like '%swarm%'`,
    );
    test.expect(waiting.rowCount).toBe(4);
    await setStandby('');
    test
      .expect(await node.save([saveOf(NAMES.at(-1)!, {}, 1)], TIMEOUT_MS))
      .toMatchObject([{ isDone: true }]);
  });
});
