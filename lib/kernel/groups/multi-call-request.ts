// A call to a group's members on one peer. The replies arrive in one or more frames, in any order, because
// large frames on a link don't wait for each other.
import { CallTimeoutError, type SwarmError } from '../../common/errors/index.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Row } from '../registry/row.js';
import type { MultiAnswerFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { PayloadCodec, RefFactory } from '../../common/payload/payload.interface.js';
import { leaseExpiredError, validUntil } from '../messaging/reply-validity.js';
import { isExpired, outcomeOf, type NodeOutcomes, type Outcome } from './member-outcome.js';
import type { PendingRequest } from '../messaging/pending-requests.js';
import { fromWireError } from '../messaging/wire-error.js';

export interface MultiCallRequestParts {
  readonly runtime: Runtime;
  readonly codec: PayloadCodec;
  readonly refs: RefFactory;
}

export class MultiCallRequest implements PendingRequest<MultiAnswerFrame> {
  private readonly outcomes = new Map<string, Outcome>();
  private readonly sentAt: number;
  private frames = 0;

  constructor(
    private readonly node: NodeId,
    private readonly rows: readonly Row[],
    /** The call's details, used in the timeout error for members that don't reply. */
    readonly call: { readonly group: string; readonly pattern: string; readonly timeoutMs: number },
    private readonly parts: MultiCallRequestParts,
    private readonly done: (outcomes: NodeOutcomes) => void,
  ) {
    this.sentAt = parts.runtime.now();
  }

  timeoutError(): SwarmError {
    return memberTimeout(this.call, this.call.timeoutMs);
  }

  /** Records a frame's results. Returns true if all frames have arrived. */
  frameReceived({ parts: count, results, validityMs }: MultiAnswerFrame): boolean {
    const { node, outcomes } = this;
    const { runtime, codec, refs } = this.parts;
    const hasExpired = isExpired({ goodUntil: validUntil(validityMs, this.sentAt) }, runtime.now());
    for (const [name, body, error] of results) {
      if (hasExpired) outcomes.set(name, { error: leaseExpiredError(node, name) });
      else if (error) outcomes.set(name, { error: fromWireError(error, refs) });
      else
        outcomes.set(
          name,
          outcomeOf(() => (body ? codec.decode(body) : undefined)),
        );
    }
    this.frames++;
    return this.frames >= count;
  }

  /** Completes the call. Members that haven't replied get `error`. */
  settle(error: SwarmError | undefined): void {
    const { rows, outcomes } = this;
    if (error) for (const { name } of rows) if (!outcomes.has(name)) outcomes.set(name, { error });
    this.done({ rows, outcomes });
  }
}

export function memberTimeout(
  { group, pattern }: { readonly group: string; readonly pattern: string },
  timeoutMs: number,
  reason = '',
): CallTimeoutError {
  return new CallTimeoutError(`the call "${pattern}" to a member of "${group}"`, timeoutMs, reason);
}
