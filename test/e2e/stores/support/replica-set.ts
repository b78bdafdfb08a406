// Runs a MongoDB replica set for tests.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { DatabaseServer, type ServerNetwork } from './database-server.js';
import { ROOT } from '../../support/clients.js';

const SCRIPT = fileURLToPath(new URL('test/e2e/stores/support/replica-set.mjs', ROOT));

export class ReplicaSet {
  private constructor(
    readonly members: readonly DatabaseServer[],
    private readonly launcher: readonly string[],
  ) {}

  /**
   * Starts one member in each network, and resolves when there's a primary. The default is a single member on loopback.
   *
   * @param electionTimeoutMs how long members wait before they replace a silent primary
   * @param launcher the command prefix that runs a program where it can reach the members
   */
  static async start(
    networks: ReadonlyArray<ServerNetwork | undefined> = [undefined],
    electionTimeoutMs = 10_000,
    launcher: readonly string[] = [],
  ): Promise<ReplicaSet> {
    const settings = ['--replSet', 'rs0', '--oplogSize', '200'];
    const members: DatabaseServer[] = [];
    const set = new ReplicaSet(members, launcher);
    try {
      for (const network of networks) members.push(await DatabaseServer.mongodb(network, settings));
      await set.primary(String(electionTimeoutMs));
    } catch (error) {
      await set.end();
      throw error;
    }
    return set;
  }

  get url(): string {
    return `mongodb://${this.members.map(addressOf).join()}/app?replicaSet=rs0`;
  }

  /** Waits until a majority has acknowledged a write, and returns the primary. */
  async primary(...initiate: string[]): Promise<DatabaseServer> {
    const [command, ...args] = [...this.launcher, process.execPath, SCRIPT, this.url, ...initiate];
    const { stdout } = await promisify(execFile)(command!, args, { timeout: 100_000 });
    return this.members.find((member) => addressOf(member) === stdout.trim())!;
  }

  /** Crashes every member. */
  async kill(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
  }

  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => member.start()));
  }

  async end(): Promise<void> {
    await Promise.all(this.members.map((member) => member.end()));
  }
}

export function addressOf({ host, port }: DatabaseServer): string {
  return `${host}:${port}`;
}
