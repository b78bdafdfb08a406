// Finds, claims, and removes registrations in the store. A sleeping worker's database row is the only record
// of its name.
import type { Members } from '../../cluster/members.js';
import { NoNodeAvailableError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import type { NodeId } from '../../../protocol/node-info.js';
import type { HybridLogicalClock } from '../../../common/runtime/hybrid-logical-clock.js';
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { KernelLogger, Runtime } from '../../../common/runtime/runtime.interface.js';
import { withProperties } from '../../../common/collections/with-properties.js';
import { withTimeout } from '../../../common/runtime/with-timeout.js';
import { type ClaimRequest, type ClaimResult, type StoredWorker } from '../../../stores/index.js';
import type { Row } from '../../tracker/row.js';
import type { Tombstones } from '../../tracker/tombstones.js';
import type { StoreConnection } from './store-connection.js';

/** How long to cache that a name isn't in the store, so that unknown names don't overload the database. */
const UNKNOWN_FOR_MS = 1_000;
const MAX_UNKNOWN_NAMES = 10_000;
/** Maximum time to wait for the store in operations that must also work during an outage. */
const OPTIONAL_WAIT_MS = 1_000;

/** The store's reply when an activation claims its name. */
export interface Claimed {
  readonly result: ClaimResult;
  /** The claim's fencing token. */
  readonly claim: number;
}

export interface StoredNamesParts {
  readonly self: NodeId;
  readonly runtime: Runtime;
  readonly clock: HybridLogicalClock;
  readonly members: Members;
  readonly tombstones: Tombstones;
  readonly logger: KernelLogger;
}

export class StoredNames {
  /** Names that the store didn't have, with the monotonic time of the query. */
  private readonly unknownNames = new Map<string, number>();

  constructor(
    private readonly parts: StoredNamesParts,
    private readonly storeConnection: StoreConnection,
  ) {}

  /**
   * Returns the stored registration of a name.
   *
   * @throws NoNodeAvailableError if the store is unavailable
   */
  async find(name: string): Promise<StoredWorker | undefined> {
    const { runtime, tombstones } = this.parts;
    if (runtime.now() - (this.unknownNames.get(name) ?? -Infinity) < UNKNOWN_FOR_MS) return undefined;
    const askedAt = runtime.now();
    const found = await this.storeConnection.searches.add({ name }).catch(unknownName(name));
    if (!found) keepLatest(this.unknownNames, name, askedAt, MAX_UNKNOWN_NAMES);
    if (!found || !tombstones.has(found.registration)) return found;
    await this.discard(found);
    return undefined;
  }

  /** Called when a name is registered on any node. */
  nameSeen(name: string): void {
    if (this.unknownNames.size > 0) this.unknownNames.delete(name);
  }

  /**
   * Claims a name in the store. If the stored claim has a higher fencing token and belongs to this node or a
   * departed node, retries with an even higher token, because clocks may have been set back.
   *
   * @throws StoreError
   */
  async claim(request: Omit<ClaimRequest, 'fence' | 'node'>, fence: number): Promise<Claimed> {
    const { self, clock, members } = this.parts;
    const { claims } = this.storeConnection;
    const result = await claims.add(withProperties(request, { fence, node: self }));
    const { isDone, worker } = result;
    const { registration = worker?.registration } = request;
    if (isDone || !worker || worker.registration !== registration) return { result, claim: fence };
    clock.observe(worker.fence);
    if (worker.node !== self && members.get(worker.node)) return { result, claim: fence };
    const above = clock.next();
    return { result: await claims.add(withProperties(request, { fence: above, node: self })), claim: above };
  }

  /**
   * Removes a sleeping worker's registration from the store. Returns false if a node has claimed the name
   * since the registration was read.
   *
   * @throws NoNodeAvailableError if the store is unavailable
   */
  async removeAsleep({ name, fence, node, format }: StoredWorker): Promise<boolean> {
    return (await this.storeConnection.remove({ name, fence, node, format }).catch(unknownName(name))).isDone;
  }

  /**
   * Removes the database row of a registration that has already ended. Such a row is written by a partitioned
   * node or restored from a backup. The removal is logged, because an operator may have restored the row on
   * purpose.
   */
  async discard(worker: StoredWorker): Promise<void> {
    if (!(await this.removeAsleep(worker))) return;
    this.parts.logger.warn(
      `Deleted the stored row of ${worker.type} "${worker.name}", because its registration has ended. To restore an unregistered ` +
        'worker from a backup, give its row a new value in the registration column',
    );
  }

  /**
   * Removes an ended registration from the store. Retries until the removal succeeds, however long that
   * takes.
   *
   * @param needsClaim true if the worker stopped itself. A replaced activation may have decided that from outdated state.
   * @returns false if the registration stays, because another node has the claim
   */
  async remove({ name, registration, fence }: Row, needsClaim = false): Promise<boolean> {
    const { self, members, logger } = this.parts;
    const { storeConnection } = this;
    for (let failures = 0; ; failures++) {
      try {
        const found = await storeConnection.searches.add({ name });
        if (found?.registration !== registration) return true;
        if (needsClaim && found.node !== self) return false;
        // A later activation on another node removes the row itself when it learns that the registration has
        // ended.
        if (found.fence > fence && found.node !== self && members.get(found.node)) return true;
        const result = await storeConnection.remove({
          name,
          fence: found.fence,
          node: found.node,
          format: found.format,
        });
        if (result.isDone) return true;
        // Unless a new claim got in the way, a retry would be rejected too.
        if (result.worker?.fence !== found.fence) continue;
        logger.warn(
          `The store kept the row of "${name}", although its registration has ended. Does a trigger prevent deletes?`,
        );
        return true;
      } catch (error) {
        if (failures === 0 && storeConnection.outage === undefined)
          logger.warn(`${messageOf(error)}. Retrying`);
        await storeConnection.backOff(failures);
      }
    }
  }

  /**
   * Removes the database row left over from when a worker's class used the store. Otherwise, the next message
   * would wake the worker from that row.
   */
  async removeLeftover({ name, type, fence }: Row): Promise<void> {
    await this.ifAvailable(name, async () => {
      const found = await this.storeConnection.searches.add({ name });
      if (found?.type === type && found.fence < fence) await this.removeAsleep(found);
    });
  }

  /**
   * Runs one step of an operation that must also work during a store outage. Returns `undefined` if the store
   * is unavailable or doesn't reply promptly.
   */
  async ifAvailable<T>(name: string, step: () => Promise<T>): Promise<T | undefined> {
    const { runtime, logger } = this.parts;
    if (this.storeConnection.outage !== undefined) return undefined;
    try {
      return await withTimeout(runtime, OPTIONAL_WAIT_MS, `no reply within ${OPTIONAL_WAIT_MS} ms`, step);
    } catch (error) {
      logger.warn(`Could not check whether the store has a row of "${name}": ${messageOf(error)}`);
      return undefined;
    }
  }
}

/** Returns an error handler that turns a failed store request into a `NoNodeAvailableError`. */
function unknownName(name: string): (error: unknown) => never {
  return (error) => {
    const message = `can't determine whether "${name}" is registered: ${messageOf(error)}`;
    throw new NoNodeAvailableError(message, { cause: error });
  };
}
