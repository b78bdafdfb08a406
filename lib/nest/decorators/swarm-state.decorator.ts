import { SwarmConfigurationError } from '../../common/errors/index.js';
import {
  fieldDecorator,
  standardDecoratorProblem,
  STATE_METADATA,
  type DecoratedField,
} from './worker-metadata.js';

/** Options for `@SwarmState`. */
export interface SwarmStateOptions {
  /**
   * The name that the field is saved under. When you rename a field, set this to its old name.
   *
   * @default the property name
   */
  readonly name?: string | undefined;
}

/**
 * Options for a state field that isn't plain data, such as a class instance. `pack` and `unpack` are skipped
 * for `null` and `undefined`.
 */
export interface SwarmStateConversion<T, K> extends SwarmStateOptions {
  /** Converts the field's value to plain data. Equal values must produce equal data. */
  readonly pack: (value: T) => K;
  /**
   * Converts saved data back to the field's value. The data may come from an older or newer version of your
   * application. If this function throws, the worker doesn't start on this node: it stays on its current
   * node, or the swarm tries another.
   */
  readonly unpack: (kept: K) => T;
}

/** A decorator that type-checks on fields, but not on methods, accessors, or parameters. */
type FieldDecorator = (target: object, field: string | symbol, none?: undefined) => void;

/**
 * Marks a worker's field as a state field, which the swarm saves and restores automatically. By default, it
 * survives moves and crashes; see the `durability` option of `@SwarmWorker`.
 *
 * State is restored after the constructor and property injection, and before `onWorkerStart`. The constructor
 * sees only initial values, so compute derived values in a getter.
 *
 * State fields support the same types as message payloads. For a class instance, provide `pack` and `unpack`.
 * To migrate plain data, `unpack` alone is enough. It must accept the current format too.
 *
 * If a handler assigns a value that can't be serialized, the call fails with `UnserializableError` and the
 * state is rolled back. With `durability: 'moves'`, the error may not surface until the next move, which then
 * fails.
 *
 * Decorating a method, accessor, parameter, or static field is an error at bootstrap.
 *
 * @example
 * ```ts
 * @SwarmState() total = 0;
 * @SwarmState({ name: 'items' }) lines: Line[] = [];
 *
 * @SwarmState({ pack: (price: Money) => price.cents, unpack: (cents: number) => new Money(cents) })
 * price = new Money(0);
 * ```
 */
export function SwarmState(options?: SwarmStateOptions): FieldDecorator;
export function SwarmState<T, K>(options: SwarmStateConversion<T, K>): FieldDecorator;
export function SwarmState<T, K>(options: Omit<SwarmStateConversion<T, K>, 'pack'>): FieldDecorator;
export function SwarmState(options: DecoratedField['options'] = {}): FieldDecorator {
  return (target: object | undefined, key: DecoratedField['key'], parameter?: unknown) => {
    // Standard ECMAScript field decorators are called with `undefined` and a context object.
    if (target === undefined)
      throw new SwarmConfigurationError([standardDecoratorProblem('@SwarmState()', key)]);
    fieldDecorator(STATE_METADATA, { options })(target, key, parameter);
  };
}
