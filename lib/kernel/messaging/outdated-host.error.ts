import { NoNodeAvailableError } from '../../common/errors/index.js';
import { type CallAttempt, isClientKey } from '../../protocol/call-attempt.js';
import { type Envelope, Header } from '../../protocol/envelope.js';
import type { NodeId } from '../../protocol/node-info.js';
import { protocolHas } from '../../protocol/versions.js';

/**
 * True if a node would drop or ignore something that changes a message's meaning.
 *
 * @param protocol `undefined` if the node isn't linked, in which case nothing can be sent to it
 */
export function isTooOldFor(
  protocol: number | undefined,
  envelope: Envelope | undefined,
  attempt?: CallAttempt,
): boolean {
  if (protocol === undefined) return false;
  if (envelope?.headers.has(Header.caller) || isClientKey(attempt?.key))
    return !protocolHas(protocol, 'Message.caller');
  const needsEnvelope = attempt?.key !== undefined || envelope?.headers.has(Header.stream) === true;
  return needsEnvelope && !protocolHas(protocol, 'Message.envelope');
}

/** The error for a message that needs a newer protocol version than its worker's host speaks. */
export class OutdatedHostError extends NoNodeAvailableError {
  static {
    // Applications know only the public class, and may compare `error.name` or `error.constructor` with it.
    Object.defineProperty(this, 'name', { value: NoNodeAvailableError.name });
    this.prototype.constructor = NoNodeAvailableError;
  }

  constructor(name: string, host: NodeId) {
    super(
      `"${name}" is hosted by ${host}, whose version of nestjs-swarm is too old for this kind of request; finish upgrading the cluster first`,
    );
  }
}
