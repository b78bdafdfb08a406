import { describeValue } from '../../../common/errors/describe-value.js';

/**
 * Rejects unknown options, because a misspelled one would silently leave the default in effect.
 *
 * @param what names the method or value that the options belong to
 * @throws RangeError
 */
export function assertOptions(what: string, known: readonly string[], options: unknown): void {
  if (options === undefined) return;
  if (typeof options !== 'object' || options === null)
    throw new RangeError(`${what} needs its options in an object, not ${describeValue(options)}`);
  const [unknown] =
    Object.entries(options).find(([name, value]) => value !== undefined && !known.includes(name)) ?? [];
  if (unknown !== undefined)
    throw new RangeError(`${what} has no option "${unknown}"; it accepts ${known.join(', ')}`);
}
