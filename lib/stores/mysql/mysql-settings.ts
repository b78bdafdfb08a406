// Reads the global settings of MySQL or MariaDB that put state at risk. A session can't override them.
import { type LossRisk, settingRisk } from '../backend/durability-check.js';
import type { MysqlSession } from './mysql-sessions.js';

export async function lossRisks(session: MysqlSession): Promise<LossRisk[]> {
  const settings = await settingsWhere(
    session,
    `in ('innodb_flush_log_at_trx_commit', 'log_bin', 'sync_binlog')`,
  );
  const risks: LossRisk[] = [];
  const flush = settings.get('innodb_flush_log_at_trx_commit');
  if (flush === '0' || flush === '2') risks.push(settingRisk('innodb_flush_log_at_trx_commit', flush, '1'));
  // Crash recovery rolls back the commits that the binary log lacks.
  const sync = settings.get('sync_binlog') ?? '1';
  if (settings.get('log_bin') === 'ON' && sync !== '1') risks.push(settingRisk('sync_binlog', sync, '1'));
  return risks;
}

/** Semisynchronous replication is a plugin in MySQL, whose variables say `source` where those of MariaDB say `master`. */
export async function serverWarnings(session: MysqlSession): Promise<string[]> {
  const settings = await settingsWhere(session, `like 'rpl_semi_sync_%'`);
  return ['rpl_semi_sync_source', 'rpl_semi_sync_master']
    .filter(
      (prefix) =>
        settings.get(`${prefix}_enabled`) === 'ON' && settings.get(`${prefix}_wait_point`) === 'AFTER_COMMIT',
    )
    .map(
      (prefix) =>
        `MySQL's ${prefix}_wait_point is AFTER_COMMIT, so lookups and listings can see changes that a failover then loses. Set it to AFTER_SYNC`,
    );
}

async function settingsWhere(
  session: MysqlSession,
  condition: string,
): Promise<Map<unknown, string | null | undefined>> {
  const rows = await session.query(`show global variables where variable_name ${condition}`);
  return new Map(rows.map(([name, value]) => [name, value]));
}
