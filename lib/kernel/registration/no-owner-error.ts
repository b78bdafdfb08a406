import { NoNodeAvailableError, UnknownWorkerTypeError } from '../../common/errors/index.js';
import type { Placements } from '../distribution/placements.js';

/** The maximum number of per-node reasons in an error message, to keep it readable. */
const MAX_REFUSALS = 3;

/** Creates the error for a name that has no owner, with the reason why no node can host it. */
export function noOwnerError(
  placements: Placements,
  name: string,
  type: string,
): NoNodeAvailableError | UnknownWorkerTypeError {
  if (!placements.isProvided(type)) return new UnknownWorkerTypeError(type);
  const why = placements.isBelowQuorum(type)
    ? `without a quorum: ${placements.eligible(type).length} of ${placements.quorumOf(type)} required nodes are available`
    : `now: ${whyNoOwner(placements, type)}`;
  return new NoNodeAvailableError(`No node can host "${name}" ${why}`);
}

function whyNoOwner(placements: Placements, type: string): string {
  const eligible = placements.eligible(type).length;
  if (eligible > 0) return `the strategy of ${type} chose none of the ${eligible} eligible node(s)`;
  const refusals = placements
    .refusals(type)
    .flatMap(({ node, refusal }) => (refusal === undefined ? [] : [`${node}: ${refusal}`]));
  const more = refusals.length - MAX_REFUSALS;
  return `${refusals.slice(0, MAX_REFUSALS).join('; ')}${more > 0 ? `; and ${more} more` : ''}`;
}
