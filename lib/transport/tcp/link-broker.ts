import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Address, Hello, NodeId, Refusal } from '../../protocol/node-info.js';
import type { DialOutcome } from '../../protocol/transport.interface.js';
import type { AgreedConnection } from './handshake-connection.js';
import type { Sockets } from './sockets.js';
import type { TcpLimits } from './tcp-limits.js';
import type { SecretKeys } from './secret-proof.js';
import type { TcpLink } from './tcp-link.js';
import type { LinkProblem } from './tls-errors.js';

/**
 * What the dialer and acceptor need from the transport, which owns the links and is the only path to the
 * kernel.
 */
export interface LinkBroker {
  readonly runtime: Runtime;
  readonly limits: TcpLimits;
  readonly sockets: Sockets;
  /** The authentication keys derived from the cluster's secrets. */
  readonly keys: SecretKeys;
  hello(dialed?: Address): Hello;
  admit(peer: Hello): Refusal | undefined;
  linkOf(peer: NodeId): TcpLink | undefined;
  /** Turns the connection into the link to this peer, closing any older link. */
  openLink(peer: Hello, connection: AgreedConnection): void;
  dialed(address: Address, outcome: DialOutcome): void;
  /** Called when a peer with a larger ID connects to ask this node to dial it back. */
  nudged(peer: Hello, remoteAddress: string | undefined): void;
  refused(peer: Hello, refusal: Refusal): void;
  /** Called when a peer dials this node and then refuses the link. */
  refusedBy(peer: Hello, refusal: Refusal): void;
  garbage(from: string, reason: string): void;
  /** Called when authentication with a remote host fails. */
  stranger(from: string, reason: string): void;
  /** Called for a failure that an operator must fix, such as a rejected certificate. */
  linkFailed(from: string, problem: LinkProblem): void;
  deliverEvents(): void;
  counted(counter: string): void;
}
