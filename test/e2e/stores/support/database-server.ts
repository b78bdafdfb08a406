// Runs database servers for tests, on loopback and with their files in a temporary directory.
import { type ChildProcess, execFile, execFileSync, spawn, spawnSync } from 'node:child_process';
import { appendFileSync, chownSync, existsSync, mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { freePort } from '../../../support/free-port.js';
import { findProgram, SERVER_PROGRAMS, type ServerProgram } from './server-programs.js';
import { hasClients } from '../../support/clients.js';

const HOST = '127.0.0.1';
/** The directory where Debian installs the PostgreSQL binaries, with one subdirectory per version. */
const POSTGRES_VERSIONS = '/usr/lib/postgresql';

const READY = /ready to accept connections|\+monitor master|ready for connections|waiting for connections/i;
/** Runs at every start of MySQL or MariaDB. */
const MYSQL_SETUP = `create database if not exists app;
create user if not exists app;
grant all on *.* to app with grant option;
`;

interface Identity {
  readonly uid?: number;
  readonly gid?: number;
}

/** A Linux network namespace to run a server in. */
export interface ServerNetwork {
  /** The server's address in the namespace. */
  readonly host: string;
  /** The command prefix that runs a program in the namespace. */
  readonly launcher: readonly string[];
}

const ON_LOOPBACK: ServerNetwork = { host: HOST, launcher: [] };

/** A database server that can be killed, paused, and restarted with the same port and files. */
export class DatabaseServer {
  private process: ChildProcess | undefined;

  private constructor(
    readonly host: string,
    readonly port: number,
    readonly folder: string,
    private readonly command: string,
    private readonly args: readonly string[],
    private readonly identity: Identity,
    private readonly launcher: readonly string[] = [],
  ) {}

  /**
   * Starts the installed PostgreSQL with trust authentication. If the tests run as root, it runs as the
   * `postgres` user.
   */
  static async postgres(network?: ServerNetwork): Promise<DatabaseServer> {
    const programs = postgresFolder() ?? '';
    const identity = postgresIdentity();
    const folder = mkdtempSync(join(tmpdir(), 'postgres-'));
    if (identity.uid !== undefined && identity.gid !== undefined)
      chownSync(folder, identity.uid, identity.gid);
    const init = ['-D', folder, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--locale=C', '--no-sync'];
    // This takes seconds, so it must not block the timers of concurrent tests.
    await promisify(execFile)(join(programs, 'initdb'), init, { ...identity, cwd: folder });
    const { host, launcher } = network ?? ON_LOOPBACK;
    const port = await freePort();
    const args = ['-D', folder, '-k', folder, '-h', host, '-p', String(port)];
    const command = join(programs, 'postgres');
    if (network) appendFileSync(join(folder, 'pg_hba.conf'), 'host all all samenet trust\n');
    const server = network
      ? new DatabaseServer(
          host,
          port,
          folder,
          'setpriv',
          [...asUser(identity), command, ...args],
          {},
          launcher,
        )
      : new DatabaseServer(host, port, folder, command, args, identity);
    await server.start();
    return server;
  }

  /**
   * Starts Redis, configured to fsync every change before replying.
   *
   * @param settings extra command-line arguments
   */
  static async redis(network?: ServerNetwork, settings: readonly string[] = []): Promise<DatabaseServer> {
    const folder = mkdtempSync(join(tmpdir(), 'redis-'));
    const port = await freePort();
    const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
    const { host, launcher } = network ?? ON_LOOPBACK;
    // Without a password, protected mode only accepts 127.0.0.1. Disabling it is safe, because only the test
    // can reach the namespace.
    const open = network ? ['--protected-mode', 'no'] : [];
    const args = ['--port', String(port), '--bind', host, '--dir', folder, ...open, ...durable, ...settings];
    const server = new DatabaseServer(host, port, folder, 'redis-server', args, {}, launcher);
    await server.start();
    return server;
  }

  /**
   * Starts MySQL or MariaDB with the database `app`, and with the administrator `app`, who has no password.
   *
   * @param settings extra command-line arguments
   */
  static async mysql(
    program: 'mysql' | 'mariadb',
    network?: ServerNetwork,
    settings: readonly string[] = [],
  ): Promise<DatabaseServer> {
    const command = findProgram(program) ?? program;
    const folder = mkdtempSync(join(tmpdir(), `${program}-`));
    // A starting server deletes all temporary tables in its `tmpdir`, including those of other servers.
    const common = [
      '--no-defaults',
      `--datadir=${join(folder, 'data')}`,
      `--tmpdir=${folder}`,
      `--user=${userInfo().username}`,
    ];
    await (program === 'mysql'
      ? promisify(execFile)(command, [...common, '--initialize-insecure'])
      : promisify(execFile)('mariadb-install-db', [...common, '--skip-test-db', '--skip-name-resolve']));
    writeFileSync(join(folder, 'setup.sql'), MYSQL_SETUP);
    const { host, launcher } = network ?? ON_LOOPBACK;
    const port = await freePort();
    const args = [
      ...common,
      `--bind-address=${host}`,
      `--port=${port}`,
      `--socket=${join(folder, 'socket')}`,
      `--init-file=${join(folder, 'setup.sql')}`,
      '--skip-name-resolve',
      ...(program === 'mysql' ? ['--mysqlx=off'] : []),
      ...settings,
    ];
    const server = new DatabaseServer(host, port, folder, command, args, {}, launcher);
    await server.start();
    return server;
  }

  /**
   * Starts MongoDB without authentication.
   *
   * @param settings extra command-line arguments
   */
  static async mongodb(network?: ServerNetwork, settings: readonly string[] = []): Promise<DatabaseServer> {
    const folder = mkdtempSync(join(tmpdir(), 'mongodb-'));
    const { host, launcher } = network ?? ON_LOOPBACK;
    const port = await freePort();
    const args = [
      '--dbpath',
      folder,
      '--bind_ip',
      host,
      '--port',
      String(port),
      '--nounixsocket',
      '--quiet',
      ...settings,
    ];
    const server = new DatabaseServer(
      host,
      port,
      folder,
      findProgram('mongodb') ?? 'mongod',
      args,
      {},
      launcher,
    );
    await server.start();
    return server;
  }

  /** Starts a single Sentinel that monitors a Redis server under the name `primary`. */
  static async sentinel(primary: DatabaseServer): Promise<DatabaseServer> {
    const folder = mkdtempSync(join(tmpdir(), 'sentinel-'));
    const port = await freePort();
    const file = join(folder, 'sentinel.conf');
    writeFileSync(
      file,
      `port ${port}\nbind ${HOST}\nsentinel monitor primary ${primary.host} ${primary.port} 1\n`,
    );
    const server = new DatabaseServer(HOST, port, folder, 'redis-server', [file, '--sentinel'], {});
    await server.start();
    return server;
  }

  /** Resolves when the server accepts connections. */
  async start(): Promise<void> {
    // A killed PostgreSQL's child processes can linger briefly, and it won't start until they exit.
    for (let attempt = 1; ; attempt += 1) {
      const output = await this.spawn();
      if (output === undefined) return;
      if (attempt === 200) throw new Error(`${this.command} failed to start:\n${output}`);
      await new Promise((resolve) => {
        setTimeout(resolve, 100);
      });
    }
  }

  /** Pauses or resumes the server and its child processes. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    const parent = this.process?.pid;
    if (parent === undefined) return;
    // A paused server can't start or reap a child process, so the list stays valid.
    process.kill(parent, 'SIGSTOP');
    const children = spawnSync('pgrep', ['-P', String(parent)], { encoding: 'utf8' }).stdout;
    for (const pid of [...children.trim().split(/\s+/).filter(Boolean).map(Number), parent])
      process.kill(pid, signal);
  }

  async kill(): Promise<void> {
    const { process } = this;
    if (!process || process.exitCode !== null || process.signalCode !== null) return;
    process.kill('SIGKILL');
    await once(process, 'exit');
  }

  async end(): Promise<void> {
    await this.kill();
    // Lingering PostgreSQL processes may still be writing to the directory.
    await rm(this.folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }

  /** Spawns the server. Resolves to `undefined` when it's ready, or to its output if it exits first. */
  private async spawn(): Promise<string | undefined> {
    const [command = '', ...args] = [...this.launcher, this.command, ...this.args];
    const child = spawn(command, args, {
      ...this.identity,
      cwd: this.folder,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.process = child;
    const printed: string[] = [];
    return new Promise((resolve, reject) => {
      for (const stream of [child.stdout, child.stderr])
        createInterface(stream).on('line', (line) => {
          printed.push(line);
          if (READY.test(line)) resolve(undefined);
        });
      child.on('error', reject);
      child.on('close', () => resolve(printed.join('\n')));
    });
  }
}

/**
 * Returns the reason to skip a database's tests, or `undefined` to run them. With `CI=true`, they're never
 * skipped.
 */
export function whyNoServer(database: 'postgres' | 'redis' | ServerProgram): string | undefined {
  if (process.env['CI'] === 'true') return undefined;
  if (database !== 'postgres' && database !== 'redis') {
    if (!findProgram(database)) return SERVER_PROGRAMS[database].missing;
    return hasClients ? undefined : 'the drivers are not installed (node test/support/clients/install.mjs)';
  }
  if (database === 'postgres')
    return postgresFolder() === undefined ? 'PostgreSQL is not installed (Debian: postgresql)' : undefined;
  const isMissing = spawnSync('redis-server', ['--version'], { stdio: 'ignore' }).error;
  return isMissing ? 'Redis is not installed (Debian: redis-server)' : undefined;
}

/**
 * Returns the directory with the newest PostgreSQL binaries, an empty string if they're on the PATH, or
 * `undefined` if there are none.
 */
function postgresFolder(): string | undefined {
  if (!spawnSync('initdb', ['--version'], { stdio: 'ignore' }).error) return '';
  if (!existsSync(POSTGRES_VERSIONS)) return undefined;
  const newest = readdirSync(POSTGRES_VERSIONS).sort((one, other) => Number(other) - Number(one));
  return newest
    .map((version) => join(POSTGRES_VERSIONS, version, 'bin'))
    .find((folder) => existsSync(join(folder, 'initdb')));
}

/** Returns the user to run PostgreSQL as, because it refuses to run as root. */
function postgresIdentity(): Identity {
  if (process.getuid?.() !== 0) return {};
  const id = (option: string) => Number(execFileSync('id', [option, 'postgres'], { encoding: 'utf8' }));
  return { uid: id('-u'), gid: id('-g') };
}

/**
 * Returns the `setpriv` arguments that switch users. Only root can enter a namespace, so the switch happens
 * afterward.
 */
function asUser({ uid, gid }: Identity): string[] {
  return [`--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'];
}
