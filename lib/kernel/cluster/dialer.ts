// Decides which addresses to dial, and when. There are four sources: discovery, members that peers have
// reported, members whose link broke, and former members. Dialing former members lets a partition heal even
// if discovery knows only one seed.
import { backoffMs } from '../../common/runtime/backoff.js';
import { CoalescedTask } from '../../common/runtime/coalesced-task.js';
import { PROVIDER_TIMEOUT_MS, type DiscoveryProvider } from '../../discovery/discovery-provider.interface.js';
import { messageOf } from '../../common/errors/thrown.js';
import { keepLatest } from '../../common/collections/keep-latest.js';
import type { KernelLogger, Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import { runSliced } from '../../common/runtime/slices.js';
import { withTimeout } from '../../common/runtime/with-timeout.js';
import { addressKey, type Address, type NodeId, type NodeInfo } from '../../protocol/node-info.js';
import type { DialOutcome, Transport } from '../../protocol/transport.interface.js';
import type { SlowSources } from './slow-sources.js';

/**
 * Interval between discovery rounds while joining. It's short so that nodes starting together find each
 * other.
 */
const JOINING_ROUND_MS = 200;
/**
 * Interval between discovery rounds once this node is up. Also used while it's stuck joining because it can't
 * link to nodes that are up. Jitter scales each interval by 0.5 to 1.5, so that nodes don't all query at the
 * same time.
 */
const UP_ROUND_MS = 2_000;
/**
 * Maximum number of addresses to dial per provider and round. The next round continues with the rest. A
 * joining node waits for every dial in a round to finish, so without a limit, a long list would delay its
 * startup.
 */
const ROUND_LIMIT = 512;
/**
 * Initial backoff for an alias: an address that reaches a linked node but isn't that node's advertised
 * address. The backoff doubles up to `ALIAS_MAX_MS` while the same node responds. Dialing never stops,
 * because the alias may be a load balancer with several nodes behind it.
 */
const ALIAS_MIN_MS = 200;
const ALIAS_MAX_MS = 60_000;
const ALIAS_LIMIT = 1_024;
/** Initial backoff before redialing. It doubles up to `REDIAL_MAX_MS`. */
const REDIAL_MIN_MS = 50;
const REDIAL_MAX_MS = 1_000;
/** How long to keep dialing a former member. */
const FORMER_MS = 3_600_000;
const FORMER_LIMIT = 256;
/**
 * How long a member counts as recently lost. Such members are dialed twice a second, so that the cluster
 * reunites soon after a partition heals.
 */
const RECENTLY_LOST_MS = 300_000;
const RECENTLY_LOST_LIMIT = 32;
const RECENTLY_LOST_ROUND_MS = 500;

interface RepeatedDial {
  readonly address: Address;
  redials: number;
  timer: Timer | undefined;
}

/** A node that responded at an address other than its advertised one. */
interface Alias {
  readonly id: NodeId;
  readonly repeats: number;
  readonly until: number;
}

/** What the dialer needs from `Membership`. */
export interface DialerView {
  /** True if the address belongs to this node or to a linked peer. */
  isAddressLinked(key: string): boolean;
  /** True if the ID belongs to this node or to a linked peer. */
  isNodeLinked(id: NodeId): boolean;
  isJoining(): boolean;
  /** True if this node has been stuck in `joining` for longer than a normal startup takes. */
  isJoiningLong(): boolean;
  /** Returns the addresses of nodes that respond but can't link. */
  unlinkableAddresses(): readonly Address[];
  roundEnded(): void;
}

/** Dials other nodes for as long as this node runs. */
export class Dialer {
  private readonly repeatedDials = new Map<string, RepeatedDial>();
  private readonly formerMembers = new Map<string, { address: Address; until: number }>();
  private readonly aliases = new Map<string, Alias>();
  private readonly failures = new Map<string, string>();
  /** The last error logged for each provider. */
  private readonly loggedErrors = new Map<DiscoveryProvider, string>();
  /**
   * The index at which the next round continues, for each provider that has more than `ROUND_LIMIT`
   * addresses.
   */
  private readonly nextIndexes = new WeakMap<DiscoveryProvider, number>();
  /** The results that arrived after their timeout. Each stands in for its provider's next result, if that's late too. */
  private readonly lateResults = new Map<DiscoveryProvider, readonly Address[]>();
  /** The providers that have given this round a result. */
  private readonly answered = new Set<DiscoveryProvider>();
  private pending = new Set<string>();
  private isAskingProviders = false;
  private readonly lostRound = new CoalescedTask(
    (run) => this.runtime.after(RECENTLY_LOST_ROUND_MS * (0.5 + this.runtime.random()), run),
    () => this.dialRecentlyLost(),
  );
  /** True if the next round should start as soon as the current one ends. */
  private isRoundRequested = false;
  private roundStartedAt = 0;
  private isRoundEmpty = false;
  private next: Timer | undefined;
  /** Monotonic start time of the last completed round, or `undefined` if no round has completed. */
  lastRoundStartedAt: number | undefined;
  /** True if every provider replied in the last completed round, and none had a candidate. */
  wasLastRoundEmpty = false;
  /** The addresses and providers that failed in the last completed round, each with the reason. */
  unreached: readonly string[] = [];

  constructor(
    private readonly runtime: Runtime,
    private readonly transport: Transport,
    private readonly providers: readonly DiscoveryProvider[],
    private readonly view: DialerView,
    private readonly logger: KernelLogger,
    private readonly slow: SlowSources,
  ) {}

  /** True if there is nothing to dial: no discovery providers and no pending redials. */
  get isIdle(): boolean {
    return this.providers.length === 0 && this.repeatedDials.size === 0;
  }

  /** Starts discovery rounds, which repeat until the runtime is closed. */
  start(): void {
    this.startRound();
  }

  /** Starts a discovery round immediately, or right after the current one. */
  startRoundNow(): void {
    if (this.isAskingProviders || this.pending.size > 0) {
      this.isRoundRequested = true;
    } else if (this.next) {
      this.next.cancel();
      this.startRound();
    }
  }

  /** Dials an address repeatedly until it is linked or `stopDialing` is called. */
  dialUntilLinked(address: Address): void {
    const key = addressKey(address);
    if (this.repeatedDials.has(key)) return;
    this.repeatedDials.set(key, { address, redials: 0, timer: undefined });
    this.transport.dial(address);
  }

  /**
   * Like `dialUntilLinked`, but waits before the first attempt, because the peer has been asked to dial back.
   */
  dialLaterUntilLinked(address: Address): void {
    const key = addressKey(address);
    if (this.repeatedDials.has(key)) return;
    const redial: RepeatedDial = { address, redials: 0, timer: undefined };
    this.repeatedDials.set(key, redial);
    this.scheduleRedial(redial);
  }

  /** Like `dialUntilLinked`, but resets the backoff and dials immediately. */
  dialNow(address: Address): void {
    this.stopDialing(address);
    this.dialUntilLinked(address);
  }

  stopDialing(address: Address): void {
    const key = addressKey(address);
    this.repeatedDials.get(key)?.timer?.cancel();
    this.repeatedDials.delete(key);
  }

  /** Keeps dialing a lost member's address for an hour. */
  rememberLost(address: Address): void {
    const key = addressKey(address);
    keepLatest(this.formerMembers, key, { address, until: this.runtime.now() + FORMER_MS }, FORMER_LIMIT);
    this.lostRound.schedule();
  }

  private dialRecentlyLost(): void {
    const since = this.runtime.now() + FORMER_MS - RECENTLY_LOST_MS;
    const recent = [...this.formerMembers.values()]
      .filter(({ until }) => until > since)
      .slice(-RECENTLY_LOST_LIMIT);
    for (const { address } of recent)
      if (!this.view.isAddressLinked(addressKey(address))) this.transport.dial(address);
    if (recent.length > 0) this.lostRound.schedule();
  }

  /** Records the outcome of a dial. Must be called for every dial. */
  dialEnded(address: Address, outcome: DialOutcome): void {
    const key = addressKey(address);
    this.slow.dialEnded(key, outcome);
    const linked = outcome.kind === 'linked' || outcome.kind === 'known';
    if (linked || outcome.kind === 'self') {
      this.stopDialing(address);
      this.failures.delete(key);
      this.formerMembers.delete(key);
      this.noteAlias(key, outcome.peer);
    } else {
      this.failures.set(key, 'message' in outcome ? outcome.message : 'waiting for it to dial back');
      this.scheduleRedial(this.repeatedDials.get(key));
    }
    if (this.pending.delete(key)) this.endRoundIfDone();
  }

  /** Explains why no node was found, one line per failed address or discovery provider. */
  explain(): string[] {
    if (this.providers.length === 0) return ['no discovery is configured'];
    const lines = [...this.failures].map(([key, why]) => `${key}: ${why}`);
    return lines.length > 0
      ? lines
      : [`${this.providers.map(({ name }) => name).join(', ')} found no other nodes`];
  }

  private noteAlias(key: string, peer: NodeInfo): void {
    // Don't back off while joining. The node may have reached itself through a load balancer, and would start
    // alone if it stopped dialing.
    if (addressKey(peer) === key || this.view.isJoining()) return;
    const before = this.aliases.get(key);
    const repeats = before?.id === peer.id ? before.repeats + 1 : 0;
    const until = this.runtime.now() + backoffMs(ALIAS_MIN_MS, repeats, ALIAS_MAX_MS);
    keepLatest(this.aliases, key, { id: peer.id, repeats, until }, ALIAS_LIMIT);
  }

  /** True if this address recently reached a linked node that advertises a different address. */
  private isAlias(key: string): boolean {
    const alias = this.aliases.get(key);
    return alias !== undefined && alias.until > this.runtime.now() && this.view.isNodeLinked(alias.id);
  }

  private scheduleRedial(redial: RepeatedDial | undefined): void {
    if (!redial) return;
    redial.timer?.cancel();
    const delayMs = backoffMs(REDIAL_MIN_MS, redial.redials++, REDIAL_MAX_MS);
    redial.timer = this.runtime.after(delayMs * (0.5 + this.runtime.random()), () => {
      if (!this.view.isAddressLinked(addressKey(redial.address))) this.transport.dial(redial.address);
    });
  }

  private startRound(): void {
    this.roundStartedAt = this.runtime.now();
    this.isAskingProviders = true;
    this.isRoundEmpty = true;
    this.failures.clear();
    // Query the providers in parallel, and dial each address only once per round.
    const dialed = new Set<string>();
    const asked = this.providers.map(async (provider) =>
      this.dialCandidates(provider, await this.ask(provider), dialed),
    );
    void Promise.all(asked).then(async () => {
      const now = this.runtime.now();
      for (const [key, { until }] of this.formerMembers) if (until < now) this.formerMembers.delete(key);
      const known = [
        ...this.view.unlinkableAddresses(),
        ...[...this.formerMembers.values()].map(({ address }) => address),
      ];
      await this.dialAll(known, dialed, known.length);
      this.isAskingProviders = false;
      this.endRoundIfDone();
    });
  }

  private async dialCandidates(
    provider: DiscoveryProvider,
    candidates: readonly Address[],
    dialed: Set<string>,
  ): Promise<void> {
    const isLong = candidates.length > ROUND_LIMIT;
    const from = isLong ? (this.nextIndexes.get(provider) ?? 0) % candidates.length : 0;
    const rotated = isLong ? [...candidates.slice(from), ...candidates.slice(0, from)] : candidates;
    const checked = await this.dialAll(rotated, dialed, ROUND_LIMIT);
    this.nextIndexes.set(provider, from + checked);
  }

  /**
   * Dials up to `limit` of the addresses that aren't linked yet, and resolves to the number of addresses
   * checked. The work is spread over several ticks, because each dial opens a socket.
   */
  private dialAll(candidates: readonly Address[], dialed: Set<string>, limit: number): Promise<number> {
    let checked = 0;
    let left = limit;
    const dial = (address: Address): boolean => {
      if (left === 0) return false;
      checked++;
      const key = addressKey(address);
      if (this.view.isAddressLinked(key) || dialed.has(key) || this.isAlias(key)) return true;
      left--;
      dialed.add(key);
      this.pending.add(key);
      this.transport.dial(address);
      return true;
    };
    return new Promise((resolve) => runSliced(this.runtime, candidates, dial, () => resolve(checked)));
  }

  private async ask(provider: DiscoveryProvider): Promise<readonly Address[]> {
    try {
      const candidates = await this.candidatesOf(provider);
      this.answered.add(provider);
      if (!candidates.every(isAddress)) throw new Error('it returned an invalid address');
      this.loggedErrors.delete(provider);
      if (candidates.length > 0) this.isRoundEmpty = false;
      return candidates;
    } catch (error) {
      this.isRoundEmpty = false;
      const reason = messageOf(error);
      this.failures.set(provider.name, reason);
      const line = `discovery provider ${provider.name} failed and will be retried: ${reason}`;
      // Rounds repeat forever, so warn only when the error changes.
      if (this.loggedErrors.get(provider) === reason) this.logger.debug(line);
      else this.logger.warn(line);
      this.loggedErrors.set(provider, reason);
      return [];
    }
  }

  private async candidatesOf(provider: DiscoveryProvider): Promise<readonly Address[]> {
    const { runtime, lateResults } = this;
    const late = `timed out after ${PROVIDER_TIMEOUT_MS} ms`;
    try {
      return await withTimeout(runtime, PROVIDER_TIMEOUT_MS, late, async () => {
        const candidates = await provider.candidates();
        lateResults.set(provider, candidates);
        return candidates;
      });
    } catch (error) {
      if (messageOf(error) !== late) throw error;
      const candidates = lateResults.get(provider);
      if (candidates) return candidates;
      this.slow.add(provider.name);
      throw error;
    } finally {
      lateResults.delete(provider);
    }
  }

  private endRoundIfDone(): void {
    if (this.isAskingProviders || this.pending.size > 0) return;
    // Only now have their candidates been dialed.
    for (const { name } of this.answered) this.slow.delete(name);
    this.answered.clear();
    this.lastRoundStartedAt = this.roundStartedAt;
    this.wasLastRoundEmpty = this.isRoundEmpty;
    this.unreached = Array.from(this.failures, ([key, why]) => `${key} (${why})`);
    this.next?.cancel();
    const isHurried = this.view.isJoining() && !this.view.isJoiningLong();
    const delayMs = this.isRoundRequested ? 0 : isHurried ? JOINING_ROUND_MS : UP_ROUND_MS;
    this.isRoundRequested = false;
    this.next = this.runtime.after(delayMs * (0.5 + this.runtime.random()), () => this.startRound());
    this.view.roundEnded();
  }
}

/** Validates an address returned by a provider, which may be user code. */
function isAddress(value: unknown): value is Address {
  const { host, port } = (value ?? {}) as Partial<Address>;
  return typeof host === 'string' && Number.isInteger(port);
}
