import { SINGLETON_PREFIX } from '../../protocol/hidden-types.js';
import { MAX_TIMER_MS } from '../../common/runtime/runtime.interface.js';
import { nameProblem } from '../../kernel/workers/api/name-rules.js';
import { scheduleProblem } from '../../common/runtime/cron-schedule.js';
import { flag, type Rule } from '../pipeline/worker-options-problems.js';

const name: Rule = (value) => {
  // The prefix is part of the worker's name, so it counts toward the length limit.
  const problem = nameProblem(typeof value === 'string' && value !== '' ? SINGLETON_PREFIX + value : value);
  return problem === undefined ? undefined : `${problem}; use a name such as { name: 'reports' }`;
};

const CRON_RULES: Readonly<Record<string, Rule>> = {
  name,
  // Validated together with the expression.
  timeZone: () => undefined,
  disabled: flag,
  rerun: flag,
  lateMs: (value) =>
    typeof value === 'number' && value >= 0 ? undefined : 'must be a number of milliseconds, 0 or more',
  timeoutMs: (value) =>
    typeof value === 'number' && value > 0 && value <= MAX_TIMER_MS
      ? undefined
      : `must be a number of milliseconds, greater than 0 and at most ${MAX_TIMER_MS}`,
};
const SINGLETON_RULES: Readonly<Record<string, Rule>> = { name, disabled: flag };

/**
 * Validates the arguments of `@SwarmCron` and returns the error messages.
 *
 * @param where the method and decorator to name in each message
 */
export function cronProblems(where: string, expression: unknown, options: unknown, now: number): string[] {
  const problems = optionProblems(where, options, CRON_RULES, "{ timeZone: 'Europe/Berlin' }");
  const { timeZone } = (typeof options === 'object' && options ? options : {}) as {
    readonly timeZone?: unknown;
  };
  const problem = scheduleProblem(expression, timeZone, now);
  return problem === undefined ? problems : [...problems, `${where}: ${problem}`];
}

export function singletonProblems(where: string, options: unknown): string[] {
  return optionProblems(where, options, SINGLETON_RULES, "{ name: 'feed' }");
}

function optionProblems(
  where: string,
  options: unknown,
  rules: Readonly<Record<string, Rule>>,
  example: string,
): string[] {
  if (options === undefined) return [];
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    return [`${where} options must be an object, such as ${example}`];
  return Object.entries(options).flatMap(([key, value]) => {
    const rule = Object.hasOwn(rules, key) ? rules[key] : undefined;
    if (!rule) return `${where} has no option "${key}"; valid options are ${Object.keys(rules).join(', ')}`;
    const problem = value === undefined ? undefined : rule(value);
    return problem === undefined ? [] : `${where}: ${key} ${problem}`;
  });
}
