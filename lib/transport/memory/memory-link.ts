import type { Frame } from '../../protocol/frame.js';
import type { Address, Hello } from '../../protocol/node-info.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';

/** The conditions on an in-memory network. See `MemoryNetworkOptions`. */
export interface NetworkConditions {
  readonly runtime: Runtime;
  isCut(from: Address, to: Address): boolean;
  loses(from: Address, to: Address, frame: Frame): boolean;
  transmitMs(frame: Frame): number;
  resendMs(blockedMs: number): number;
  latencyMs(): number;
}

/** One item sent over an in-memory link: a frame, a handshake confirmation, or a close notification. */
export type Parcel = { readonly frame: Frame } | { readonly confirm: Hello } | { readonly closed: string };

/** One direction of an in-memory connection. Parcels arrive in order, and are buffered during a partition. */
export class MemoryChannel {
  private readonly buffered: Parcel[] = [];
  private blockedSince = 0;
  private arrivesAt = 0;
  /** The time at which the sender finishes transmitting the last parcel. */
  private freeAt = 0;
  private inFlight = 0;
  /** Incremented by `drop` to invalidate the parcels in flight. */
  private generation = 0;
  framesSent = 0;

  constructor(
    private readonly network: NetworkConditions,
    readonly from: Address,
    readonly to: Address,
    private readonly receive: (parcel: Parcel) => void,
  ) {}

  get waiting(): number {
    return this.buffered.length + this.inFlight;
  }

  send(parcel: Parcel): void {
    if ('frame' in parcel) {
      this.framesSent++;
      if (this.network.loses(this.from, this.to, parcel.frame)) return;
    }
    if (this.buffered.length === 0 && !this.network.isCut(this.from, this.to)) return this.deliver(parcel);
    if (this.buffered.length === 0) this.blockedSince = this.network.runtime.now();
    this.buffered.push(parcel);
    return undefined;
  }

  /** Discards all buffered and in-flight parcels. */
  drop(): void {
    this.generation++;
    this.buffered.length = 0;
  }

  /** Sends the parcels that were buffered during a partition, if it has healed. */
  release(): void {
    const { network } = this;
    const waitMs = this.buffered.length > 0 ? network.resendMs(network.runtime.now() - this.blockedSince) : 0;
    if (waitMs > 0) network.runtime.after(waitMs, () => this.resend());
    else this.resend();
  }

  private resend(): void {
    if (this.network.isCut(this.from, this.to)) return;
    for (const parcel of this.buffered.splice(0)) this.deliver(parcel);
  }

  private deliver(parcel: Parcel): void {
    const { runtime } = this.network;
    const now = runtime.now();
    this.freeAt =
      Math.max(this.freeAt, now) + ('frame' in parcel ? this.network.transmitMs(parcel.frame) : 0);
    this.arrivesAt = Math.max(this.arrivesAt, this.freeAt + this.network.latencyMs());
    this.inFlight++;
    const { generation } = this;
    const arrive = (): void => {
      this.inFlight--;
      if (generation === this.generation) this.receive(parcel);
    };
    if (this.arrivesAt <= now) runtime.defer(arrive);
    else runtime.after(this.arrivesAt - now, arrive);
  }
}
