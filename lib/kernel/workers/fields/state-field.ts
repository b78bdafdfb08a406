// Reads a worker's `@SwarmState()` fields from its instance, and restores them into the next instance.
import { PayloadTooLargeError, UnserializableError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import type { StateBytes } from '../../../common/payload/state-bytes.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { discardIfPromise } from '../../../common/runtime/thenables.js';
import { placeOf, type StateField } from '../api/worker-definition.interface.js';
import { type CollectionsSummary, markHead } from '../../../common/entries/index.js';
import { isObject } from '../../../common/collections/type-guards.js';
import { addSharing, keepsSharing } from './field-sharing.js';

/** State as plain data, keyed by each field's saved name. */
export type StateValues = Readonly<Record<string, unknown>>;

type Instance = Record<PropertyKey, unknown>;

/**
 * Serializes an instance's state fields together with its reminders.
 *
 * @param kept the saved values that stand in for those of a discarded instance
 * @param unknown saved values of fields that this version of the class doesn't declare, which are preserved
 * @param summary describes the collections, which aren't among `fields`
 * @param headroom by how much the result may exceed `maxBytes`
 * @throws UnserializableError with the field's path, PayloadTooLargeError, or an error from a `pack` function
 */
export function encodeFields(
  type: string,
  instance: object,
  fields: readonly StateField[],
  kept: StateValues | undefined,
  unknown: StateValues | undefined,
  reminders: readonly SavedReminder[] | undefined,
  summary: CollectionsSummary | undefined,
  version: number,
  codec: PayloadCodec,
  maxBytes: number,
  headroom: number,
): StateBytes {
  const values: Record<string, unknown> = { ...unknown };
  for (const field of fields)
    values[field.name] =
      kept && !field.isHidden ? kept[field.name] : packed(type, field, (instance as Instance)[field.key]);
  const rules = { root: `the state of ${type}`, instances: 'refuse', maxBytes: maxBytes + headroom } as const;
  try {
    addSharing(codec, values, fields, rules);
    if (reminders && reminders.length > 0) values[REMINDERS] = reminders;
    markHead(values, version, summary);
    return codec.encodeState(values, rules);
  } catch (error) {
    if (error instanceof PayloadTooLargeError)
      throw new PayloadTooLargeError(error.what, error.bytes, maxBytes);
    if (!(error instanceof UnserializableError)) throw error;
    // Serialize each field separately, so that the error's path starts with the field's name in the class.
    for (const field of fields) {
      const [value, fieldRules] = [values[field.name], { ...rules, root: placeOf(type, field) }];
      try {
        codec.encode(value, fieldRules);
      } catch (fieldError) {
        if (!(fieldError instanceof UnserializableError) || field.pack) throw fieldError;
        // The error for a misplaced collection has its own advice.
        if (fieldError.reason.includes('@SwarmState()')) throw fieldError;
        throw new UnserializableError(
          fieldError.path,
          `${fieldError.reason}; use the pack and unpack options of @SwarmState() to convert it`,
        );
      }
      if (isObject(value) && keepsSharing(field)) codec.sharingIn(value, fieldRules);
    }
    throw error;
  }
}

/**
 * Restores saved values into an instance. Fields without a saved value are left unchanged. Returns the values
 * that the class has no field for, if any.
 *
 * @throws any error from an `unpack` function
 */
export function setFields(
  type: string,
  instance: object,
  fields: readonly StateField[],
  values: StateValues,
): StateValues | undefined {
  for (const [key, value] of unpackedFields(type, fields, values)) (instance as Instance)[key] = value;
  const names = new Set(fields.map(({ name }) => name));
  const unknown = Object.entries(values).filter(([name]) => !names.has(name));
  return unknown.length > 0 ? Object.fromEntries(unknown) : undefined;
}

/** Unpacks saved values into `[property key, value]` pairs. Omits fields that have no saved value. */
export function unpackedFields(
  type: string,
  fields: readonly StateField[],
  values: StateValues,
): Array<readonly [key: string | symbol, value: unknown]> {
  return fields
    .filter(({ name }) => Object.hasOwn(values, name))
    .map((field) => [field.key, unpacked(type, field, values[field.name])] as const);
}

function packed(type: string, field: StateField, value: unknown): unknown {
  return field.pack ? converted(type, field, 'pack', field.pack, value) : value;
}

function unpacked(type: string, field: StateField, saved: unknown): unknown {
  return field.unpack ? converted(type, field, 'unpack', field.unpack, saved) : saved;
}

function converted(
  type: string,
  field: StateField,
  what: string,
  convert: (value: unknown) => unknown,
  value: unknown,
): unknown {
  if (value === undefined || value === null) return value;
  let result: unknown;
  try {
    result = convert(value);
  } catch (error) {
    throw new Error(`${placeOf(type, field)}: ${what}() threw: ${messageOf(error)}`, { cause: error });
  }
  if (discardIfPromise(result))
    throw new TypeError(`${placeOf(type, field)}: ${what}() returned a promise, but must be synchronous`);
  return result;
}
