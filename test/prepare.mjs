// Installs the programs that tests use, where they are missing and can be installed. Tests without theirs are skipped, and
// fail where CI=true. With `--quick`, it leaves out those that only the full suite needs.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { delimiter } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findConda, installFromConda } from './tools/conda.mjs';

const isQuick = process.argv.includes('--quick');

/** How each is asked whether it is there, and the Debian package that it is in. */
const TOOLS = [
  { tool: 'openssl', args: ['version'], name: 'openssl', use: 'tests with certificates' },
  { tool: 'initdb', args: ['--version'], name: 'postgresql', use: 'tests with PostgreSQL' },
  { tool: 'promtool', args: ['--version'], name: 'prometheus', use: 'tests of the metrics' },
  ...(isQuick
    ? []
    : [
        { tool: 'ip', args: ['-V'], name: 'iproute2', use: 'tests that cut networks' },
        { tool: 'nft', args: ['-V'], name: 'nftables', use: 'tests that cut networks' },
        { tool: 'dnsmasq', args: ['--version'], name: 'dnsmasq-base', use: 'tests with a DNS server' },
        { tool: 'curl', args: ['--version'], name: 'curl', use: 'tests of the tutorial' },
        { tool: 'redis-server', args: ['--version'], name: 'redis-server', use: 'tests with Redis' },
        {
          tool: 'chromium',
          args: ['--version'],
          name: 'chromium',
          use: 'tests of the dashboard in a browser',
        },
        { tool: 'mariadb-install-db', args: ['--help'], name: 'mariadb-server', use: 'tests with MariaDB' },
        { tool: 'nginx', args: ['-v'], name: 'nginx-light', use: 'tests behind a reverse proxy' },
      ]),
];
/** Debian has neither, so they come from conda-forge. These are the oldest major versions that the stores support. */
const SERVERS = [
  { tool: 'mysqld', name: 'mysql-server', version: 8, use: 'tests with MySQL' },
  { tool: 'mongod', name: 'mongodb', version: 7, use: 'tests with MongoDB' },
];
const POSTGRES_VERSIONS = '/usr/lib/postgresql';
/** Where Debian puts some is not in the path of every user. PostgreSQL has a folder for each version. */
const environment = () => {
  const versions = existsSync(POSTGRES_VERSIONS) ? readdirSync(POSTGRES_VERSIONS) : [];
  const folders = versions.map((version) => `${POSTGRES_VERSIONS}/${version}/bin`);
  return {
    ...process.env,
    PATH: [process.env.PATH, '/usr/sbin', '/sbin', ...folders].join(delimiter),
    DEBIAN_FRONTEND: 'noninteractive',
  };
};

const missingTools = () =>
  TOOLS.filter(({ tool, args }) => spawnSync(tool, args, { stdio: 'ignore', env: environment() }).error);
const missing = missingTools();
if (missing.length > 0) {
  const names = missing.map(({ name }) => name);
  const isRoot = process.getuid?.() === 0;
  const hasApt = !spawnSync('apt-get', ['--version'], { stdio: 'ignore' }).error;
  if (process.platform !== 'linux' || !isRoot || !hasApt) {
    for (const { name, use } of missing) console.log(`not installed: ${name}; ${use} do not run`);
  } else {
    const run = (args) => spawnSync('apt-get', args, { stdio: 'inherit', env: environment() }).status === 0;
    const install = ['install', '-y', '--no-install-recommends', ...names];
    // The lists of a fresh machine are empty.
    if (!run(install) && !(run(['update']) && run(install))) process.exit(1);
    const still = missingTools();
    for (const { tool, name } of still) console.log(`${name} is installed, but ${tool} cannot be run`);
    if (still.length > 0) process.exit(1);
  }
}

for (const { tool, name, version, use } of isQuick ? [] : SERVERS) {
  const folder = fileURLToPath(new URL(`../build/servers/${name}`, import.meta.url));
  // MariaDB installs a `mysqld` too.
  const isInstalled = () =>
    [`${folder}/bin/${tool}`, tool].some((command) => {
      const { status, stdout } = spawnSync(command, ['--version'], { encoding: 'utf8' });
      return status === 0 && !stdout.includes('MariaDB');
    });
  if (isInstalled()) continue;
  const manager = findConda();
  if (!manager) {
    console.log(`not installed: ${name}; ${use} do not run. Put ${tool}, micromamba, or conda on the PATH`);
    continue;
  }
  if (!installFromConda(manager, `${name}=${version}`, folder) || !isInstalled()) {
    console.log(`${manager} could not install ${name}`);
    process.exit(1);
  }
}
