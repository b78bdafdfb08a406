import type { Runtime } from '../../../lib/common/runtime/runtime.interface.js';
import type { Carrier, Transport } from '../../../lib/protocol/transport.interface.js';
import type { Firewall } from './firewall.js';

type Status = { -readonly [K in keyof Carrier['status']]: Carrier['status'][K] };

/** A database that carries all links. To its peers, a node without a session looks like one that has exited. */
export class SimulatedCarrier {
  private readonly nodes = new Map<string, { readonly status: Status; readonly runtime: Runtime }>();

  /** @param withoutStore returns the keys of the nodes that can't reach the store */
  constructor(
    private readonly firewall: Firewall,
    private readonly withoutStore: () => Set<string>,
  ) {}

  attach(key: string, transport: Transport, runtime: Runtime): void {
    const status: Status = { outage: undefined, recoveredAt: -Infinity, queueUsage: 0, rejectedPackets: 0 };
    for (const [other, node] of this.nodes) if (node.status.outage) this.firewall.reject(other, key);
    this.nodes.set(key, { status, runtime });
    Object.assign(transport, { carrier: { status, carries: () => true } satisfies Carrier });
  }

  disconnect(key: string, keepsStore = false): void {
    if (!keepsStore) this.withoutStore().add(key);
    this.nodes.get(key)!.status.outage = 'the links are down';
    for (const other of this.nodes.keys()) if (other !== key) this.firewall.reject(key, other);
  }

  reconnect(key: string): void {
    this.withoutStore().delete(key);
    const { status, runtime } = this.nodes.get(key)!;
    status.outage = undefined;
    status.recoveredAt = runtime.now();
    for (const [other, node] of this.nodes) if (!node.status.outage) this.firewall.open(key, other);
  }
}
