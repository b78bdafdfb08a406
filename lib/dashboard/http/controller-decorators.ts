import type { Type } from '@nestjs/common';
import { SwarmConfigurationError } from '../../common/errors/index.js';

/**
 * Applies the `decorators` option to the dashboard's controller, in the same order as if they were written
 * above the class.
 *
 * @throws SwarmConfigurationError if a decorator returns something other than the class or a subclass
 */
export function decorated(controller: Type<unknown>, decorators: readonly ClassDecorator[]): Type<unknown> {
  return decorators.reduceRight((target, decorator, index) => {
    const result = decorator(target) ?? target;
    if (result === target || result.prototype instanceof target) return result;
    const fault = `decorators[${index}] is not a class decorator; call a decorator factory, as in [Public()]`;
    throw new SwarmConfigurationError([fault], 'the dashboard cannot start');
  }, controller);
}
