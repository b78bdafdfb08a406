// Checks the server settings with which MySQL or MariaDB can lose acknowledged changes.
import type { MysqlSession } from './mysql-sessions.js';

/** Semisynchronous replication is a plugin in MySQL, whose variables say `source` where those of MariaDB say `master`. */
const QUERY = `show global variables where variable_name in ('innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog')
  or variable_name like 'rpl_semi_sync_%'`;

export async function serverWarnings(session: MysqlSession): Promise<string[]> {
  const settings = new Map((await session.query(QUERY)).map(([name, value]) => [name, value]));
  const warnings: string[] = [];
  const flush = settings.get('innodb_flush_log_at_trx_commit');
  if (flush === '0' || flush === '2')
    warnings.push(
      `MySQL's innodb_flush_log_at_trx_commit is ${flush}, so a crash can lose a second of acknowledged changes. Set it to 1`,
    );
  const sync = settings.get('sync_binlog') ?? '1';
  if (settings.get('log_bin') === 'ON' && sync !== '1')
    warnings.push(
      `MySQL's binary log is on and sync_binlog is ${sync}, so a crash of its machine can lose acknowledged changes. Set it to 1`,
    );
  for (const prefix of ['rpl_semi_sync_source', 'rpl_semi_sync_master'])
    if (settings.get(`${prefix}_enabled`) === 'ON' && settings.get(`${prefix}_wait_point`) === 'AFTER_COMMIT')
      warnings.push(
        `MySQL's ${prefix}_wait_point is AFTER_COMMIT, so lookups and listings can see changes that a failover then loses. Set it to AFTER_SYNC`,
      );
  return warnings;
}
