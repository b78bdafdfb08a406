import { type FSWatcher, watch } from 'node:fs';
import { dirname, resolve } from 'node:path';

import { SwarmConfigurationError } from '../common/errors/index.js';
import { describeValue } from '../common/errors/describe-value.js';
import { addressKey, type Address } from '../protocol/node-info.js';
import type { DiscoveryContext, DiscoveryProvider } from './discovery-provider.interface.js';
import { ADDRESS_EXAMPLES, parseAddress } from './peer-address.js';
import { PeersFile, type PeersFileContent } from './peers-file.js';
import { ErrorThrottle } from './error-throttle.js';
import { NO_ADDRESS } from './host-parser.js';
import { isRecord } from '../common/collections/type-guards.js';

/** Options for reading `staticPeers()` addresses from a file. */
export interface PeersFileOptions {
  /**
   * The file's path, relative to the working directory. The file doesn't have to exist yet, because its
   * directory is watched.
   */
  readonly file: string;
}

/**
 * Discovers nodes from a fixed list of addresses, such as `10.0.0.6:7946`, `[::1]:7946`, or `db-1.internal`
 * (port 7946). One reachable node is enough to find the rest of the cluster. Host names are resolved on every
 * dial, so a node's IP address can change.
 *
 * Pass `{ file }` to read the addresses from a text file, such as a mounted ConfigMap, with one address per
 * line and `#` comments. The file must be UTF-8, or UTF-16 with a byte order mark, and is limited to 1 MiB
 * and 4,096 addresses. Changes take effect immediately if its directory can be watched, and otherwise in the
 * next discovery round. Update it with an atomic rename, so that nodes never read a partial file.
 *
 * Invalid lines are skipped, and if no valid lines remain, the previous addresses stay in use. Each error is
 * logged once with its line number, or in every round while there are no addresses at all.
 *
 * @throws SwarmConfigurationError listing every invalid address or option
 */
export function staticPeers(peers: readonly string[] | PeersFileOptions): DiscoveryProvider {
  return isRecord(peers) ? new WatchedPeers(pathOf(peers)) : listedPeers(peers);
}

function listedPeers(peers: unknown): DiscoveryProvider {
  const faults: string[] = [];
  const warnings: string[] = [];
  const addresses = new Map<string, Address>();
  for (const peer of Array.isArray(peers) ? (peers as readonly unknown[]) : [peers]) {
    const read = typeof peer === 'string' ? parseAddress(peer) : { fault: NO_ADDRESS };
    if ('fault' in read) {
      const advice = read.fault === NO_ADDRESS ? `; use ${ADDRESS_EXAMPLES}` : '';
      faults.push(`staticPeers: ${describeValue(peer)} ${read.fault}${advice}`);
      continue;
    }
    addresses.set(addressKey(read.value), read.value);
    if (read.warning !== undefined) warnings.push(`${describeValue(peer)} ${read.warning}`);
  }
  if (faults.length > 0) throw new SwarmConfigurationError(faults);
  const candidates = [...addresses.values()];
  return {
    name: `staticPeers(${[...addresses.keys()].join(', ')})`,
    candidates: () => Promise.resolve(candidates),
    start({ warn }) {
      for (const warning of warnings) warn?.(warning);
      return Promise.resolve();
    },
  };
}

function pathOf(options: Readonly<Record<string, unknown>>): string {
  const { file } = options;
  const faults = Object.keys(options).flatMap((key) =>
    key === 'file'
      ? []
      : [`staticPeers: unknown option ${describeValue(key)}; use { file: '/etc/swarm/peers' }`],
  );
  if (typeof file !== 'string' || file === '' || file.includes('\0'))
    faults.push(
      `staticPeers: file must be the path to a text file, such as "/etc/swarm/peers", not ${describeValue(file)}`,
    );
  if (faults.length > 0) throw new SwarmConfigurationError(faults);
  return resolve(file as string);
}

/**
 * Reads addresses from a file in every discovery round, and whenever the directory watcher reports a change.
 */
class WatchedPeers implements DiscoveryProvider {
  readonly name: string;
  private readonly file: PeersFile;
  private context: DiscoveryContext | undefined;
  private watcher: FSWatcher | undefined;
  private content: PeersFileContent | undefined;
  private readonly errors = new ErrorThrottle();
  /** The last warning logged, to avoid repeating it. */
  private lastWarning: string | undefined;
  /**
   * True while the file is being checked for changes. A watcher event during that time sets `checksAgain`,
   * because the running check may have missed the change.
   */
  private isChecking = false;
  private checksAgain = false;

  constructor(path: string) {
    this.file = new PeersFile(path);
    this.name = `staticPeers(${path})`;
  }

  /** Rejects if the file is invalid, so that misconfiguration shows up at startup. */
  async start(context: DiscoveryContext): Promise<void> {
    this.context = context;
    this.watch();
    await this.candidates();
  }

  async candidates(): Promise<readonly Address[]> {
    const content = await this.file.read();
    if (content !== this.content) {
      // A symlink in the path may have changed its target, so restart the watcher.
      this.content = content;
      this.unwatch();
      if (content.warning !== undefined && content.warning !== this.lastWarning)
        this.context?.warn?.(content.warning);
      this.lastWarning = content.warning;
    }
    this.watch();
    const { addresses, fault } = content;
    return this.errors.candidatesOrThrow(fault === undefined ? undefined : new Error(fault), addresses);
  }

  async stop(): Promise<void> {
    this.context = undefined;
    this.unwatch();
  }

  /**
   * Watches the file's directory, because a watch on the file itself would break when the file or a symlink
   * to it is replaced. If watching fails (no such directory, or no watches left), the next discovery round
   * still picks up changes.
   */
  private watch(): void {
    if (this.watcher || !this.context) return;
    try {
      this.watcher = watch(dirname(this.file.path), { persistent: false }, () => this.reportIfChanged());
      this.watcher.on('error', () => this.unwatch());
      // The file may have changed between reading it and watching it.
      if (this.content) this.reportIfChanged();
    } catch {
      this.watcher = undefined;
    }
  }

  private unwatch(): void {
    this.watcher?.close();
    this.watcher = undefined;
  }

  /**
   * Notifies the node only if the peers file changed, because other files in the directory may change
   * constantly.
   */
  private reportIfChanged(): void {
    this.checksAgain = this.isChecking;
    if (this.isChecking) return;
    this.isChecking = true;
    void this.file.hasChanged().then((changed) => {
      this.isChecking = false;
      if (changed) this.context?.changed();
      else if (this.checksAgain) this.reportIfChanged();
    });
  }
}
