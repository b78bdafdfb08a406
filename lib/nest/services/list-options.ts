import { describeValue } from '../../common/errors/describe-value.js';
import type { ListQuery } from '../../kernel/assembly/worker-list.js';
import { assertName } from '../../kernel/workers/api/name-rules.js';

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 1_000;

type ListOptions = { readonly [K in keyof ListQuery]?: ListQuery[K] | undefined };

/**
 * Applies the defaults to the options of `SwarmRegistry.list`.
 *
 * @throws InvalidNameError or RangeError if an option is invalid
 */
export function listQueryOf({ prefix = '', cursor, limit = DEFAULT_LIMIT }: ListOptions = {}): ListQuery {
  if (prefix !== '') assertName('the prefix', prefix);
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_LIMIT)
    throw new RangeError(`limit must be a whole number from 1 to ${MAX_LIMIT}, not ${describeValue(limit)}`);
  return { prefix, cursor, limit };
}
