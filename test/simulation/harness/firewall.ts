import type { Transport } from '../../../lib/protocol/transport.interface.js';
import type { MemoryNetwork } from '../../../lib/transport/memory/memory-network.js';
import type { MemoryTransport } from '../../../lib/transport/memory/memory-transport.js';

const REFUSED_AFTER_MS = 1;

/** A firewall that rejects packets instead of dropping them, so that a running node looks like one that has exited. */
export class Firewall {
  private readonly rules = new Set<string>();

  constructor(private readonly network: MemoryNetwork) {}

  /** Resets the link between two nodes, and refuses their connections to each other until `open`. */
  reject(a: string, b: string): void {
    this.rules.add(`${a}>${b}`).add(`${b}>${a}`);
    this.network.cut(a, b);
    this.network.breakLink(a, b);
  }

  open(a: string, b: string): void {
    this.rules.delete(`${a}>${b}`);
    this.rules.delete(`${b}>${a}`);
    this.network.healBetween(a, b);
  }

  /** Puts the transport of the node with this key behind the firewall. */
  guard(key: string, transport: Transport): Transport {
    const guarded = transport as MemoryTransport;
    const dial = guarded.dial.bind(guarded);
    guarded.dial = (address) => {
      if (!this.rules.has(`${key}>${address.host}:${address.port}`)) return dial(address);
      guarded.runtime.after(REFUSED_AFTER_MS, () =>
        guarded.handler?.dialed(address, { kind: 'refused', message: 'connection refused' }),
      );
      return undefined;
    };
    return guarded;
  }
}
