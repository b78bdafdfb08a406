/** True for any object, including an array. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** True for any object except an array. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return isObject(value) && !Array.isArray(value);
}

/** True if the value's prototype is this realm's `Object.prototype`. */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return isObject(value) && Object.getPrototypeOf(value) === Object.prototype;
}
