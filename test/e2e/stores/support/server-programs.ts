// Finds the MariaDB, MySQL, and MongoDB servers, either on the PATH or where test/prepare.mjs installs them.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { ROOT } from '../../support/clients.js';

const SERVERS = fileURLToPath(new URL('build/servers/', ROOT));

export const SERVER_PROGRAMS = {
  mariadb: {
    candidates: ['mariadbd', '/usr/sbin/mariadbd'],
    version: /MariaDB/,
    missing: 'MariaDB is not installed (Debian: mariadb-server)',
  },
  mysql: {
    candidates: [`${SERVERS}mysql-server/bin/mysqld`, 'mysqld'],
    // MariaDB installs a `mysqld` too.
    version: /Ver [\d.]+(?![\d.]|-MariaDB)/,
    missing: 'MySQL is not installed (conda-forge: mysql-server)',
  },
  mongodb: {
    candidates: [`${SERVERS}mongodb/bin/mongod`, 'mongod'],
    version: /db version/,
    missing: 'MongoDB is not installed (conda-forge: mongodb)',
  },
} as const;

export type ServerProgram = keyof typeof SERVER_PROGRAMS;

/** Returns the command that starts a server, or `undefined` if it isn't installed. */
export function findProgram(program: ServerProgram): string | undefined {
  const { candidates, version } = SERVER_PROGRAMS[program];
  return candidates.find((command) => version.test(String(spawnSync(command, ['--version']).stdout)));
}
