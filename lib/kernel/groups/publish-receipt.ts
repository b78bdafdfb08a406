// A node confirms each `Publish` frame with a receipt, so that the sender can report one that may be lost (guarantee P18).
// A receipt has no deadline, because a publish has none in a mailbox. The host's queue limits bound the number of open ones.
import { NodeUnavailableError, type SwarmError } from '../../common/errors/index.js';
import type { MultiAnswerFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { PendingRequest } from '../messaging/pending-requests.js';

/** The sender's record of a frame that hasn't been confirmed. */
export class PublishReceipt implements PendingRequest<MultiAnswerFrame> {
  constructor(
    private readonly parts: { dropped(group: string, pattern: string, reason: string): void },
    private readonly node: NodeId,
    readonly group: string,
    readonly pattern: string,
  ) {}

  /** A receipt is always one frame. */
  frameReceived(): boolean {
    return true;
  }

  timeoutError(): SwarmError {
    return new NodeUnavailableError(this.node);
  }

  settle(error: SwarmError | undefined, receipt: MultiAnswerFrame | undefined): void {
    const { parts, node, group, pattern } = this;
    const failure = error ?? receipt?.results[0]?.[2];
    if (failure) parts.dropped(group, pattern, `members on ${node} may have missed it: ${failure.message}`);
  }
}
