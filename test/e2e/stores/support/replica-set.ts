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
    private readonly networks: ReadonlyArray<ServerNetwork | undefined>,
  ) {}

  /**
   * Starts one member in each network, and resolves when there's a primary. The default is a single member on loopback.
   *
   * @param electionTimeoutMs how long members wait before they replace a silent primary
   */
  static async start(
    networks: ReadonlyArray<ServerNetwork | undefined> = [undefined],
    electionTimeoutMs = 10_000,
  ): Promise<ReplicaSet> {
    const settings = ['--replSet', 'rs0', '--oplogSize', '200'];
    const members: DatabaseServer[] = [];
    const set = new ReplicaSet(members, networks);
    try {
      for (const network of networks) members.push(await DatabaseServer.mongodb(network, settings));
      await set.primary(members[0], String(electionTimeoutMs));
    } catch (error) {
      await set.end();
      throw error;
    }
    return set;
  }

  get url(): string {
    return `mongodb://${this.members.map(addressOf).join()}/app?replicaSet=rs0`;
  }

  /** Waits until a primary that is reachable from the network of `from` has a write acknowledged by a majority, and returns it. */
  async primary(from = this.members[0]!, ...initiate: string[]): Promise<DatabaseServer> {
    const launcher = this.networks[this.members.indexOf(from)]?.launcher ?? [];
    const [command, ...args] = [...launcher, process.execPath, SCRIPT, this.url, ...initiate];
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
