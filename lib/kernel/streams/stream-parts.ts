import type { PayloadCodec, RefFactory } from '../../common/payload/payload.interface.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { StreamCreditFrame, StreamItemsFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { SendResult } from '../../protocol/transport.interface.js';
import type { CallObserver } from '../messaging/call-observer.interface.js';
import type { OutgoingCall } from '../messaging/outgoing-call.js';
import type { Row } from '../registry/row.js';

/** The maximum number of streams and subscribers that read on one node, and of channels that one node sends on. */
export const MAX_PER_NODE = 100_000;

/** The method of `WorkerRef` that opened a stream or subscription. */
export type ReaderKind = 'stream' | 'live' | 'feed';

/** What streams and subscriptions need from their node. */
export interface StreamParts {
  readonly self: NodeId;
  readonly runtime: Runtime;
  readonly codec: PayloadCodec;
  readonly refs: RefFactory;
  readonly observer: CallObserver | undefined;
  readonly callTimeoutMs: number;
  readonly maxPayloadBytes: number;
  maxPayloadBytesFor(node: NodeId): number;
  /** True for this node, and for a linked peer that supports streams. */
  isLinked(node: NodeId): boolean;
  /** Sends a frame to a peer, or to this node in a later tick. */
  send(to: NodeId, frame: StreamItemsFrame | StreamCreditFrame): SendResult;
  call(name: string, call: OutgoingCall): Promise<unknown>;
  /** Returns the name's row in the local registry. */
  rowOf(name: string): Row | undefined;
  /** Returns the registration of a worker that is running on this node. */
  registrationOf(name: string): string;
}
