// Asks the listed nodes before they're presumed down. The roster also stays unchanged if all of them have lost the
// store, as after a password change. But it may just as well be a copy from another environment. So the hello names
// the roster's revision, and a node accepts the link only if it knows of no later one.
import { addressKey, type Address } from '../../../protocol/node-info.js';
import type { Transport } from '../../../protocol/transport.interface.js';
import type { ListedNode } from './roster-row.js';

export class RosterInquiry {
  private revision: number | undefined;
  /** The addresses that are being dialed, each with the revision in question. */
  private readonly pending = new Map<string, number>();

  constructor(private readonly transport: Pick<Transport, 'dial' | 'carrier'>) {}

  /** Dials the nodes once per revision. Returns true once all dials have ended. */
  ask(revision: number, nodes: readonly ListedNode[]): boolean {
    if (this.revision !== revision) {
      if (this.transport.carrier?.status.outage !== undefined) return false;
      this.revision = revision;
      for (const { host, port } of nodes.filter(({ canBeAsked }) => canBeAsked)) {
        this.pending.set(addressKey({ host, port }), revision);
        this.transport.dial({ host, port });
      }
    }
    return this.pending.size === 0;
  }

  /** Returns `Hello.rosterRevision` for a dial. */
  revisionFor(address: Address): number | undefined {
    return this.pending.get(addressKey(address));
  }

  dialEnded(address: Address): void {
    this.pending.delete(addressKey(address));
  }
}
