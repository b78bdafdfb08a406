// A pipe that converts or validates a class expects a controller's body. Given what JSON lacks, `ValidationPipe` empties
// binary data and Maps, and accepts a Date in place of a nested object.
import { types } from 'node:util';
import { BadRequestException, type PipeTransform } from '@nestjs/common';

/** The parameter types that such a pipe leaves alone. They're compared by name, because Jest has several realms. */
const UNCONVERTED = new Set([undefined, 'Object', 'Array', 'String', 'Number', 'Boolean', 'Date']);

/** Runs before the global pipes. Turns dates into text, as an HTTP client would, and rejects other values that JSON lacks. */
export const jsonPayloadPipe: PipeTransform = {
  transform: (value, { type, metatype }) =>
    type === 'body' && !UNCONVERTED.has(metatype?.name) ? asJson(value, 'payload') : value,
};

function asJson(value: unknown, path: string): unknown {
  if (types.isDate(value)) return value.toJSON();
  if (Array.isArray(value)) return value.map((item, at) => asJson(item, `${path}[${at}]`));
  const kind = Object.prototype.toString.call(value).slice(8, -1);
  if (kind === 'Object')
    return Object.fromEntries(
      Object.entries(value as object).map(([key, item]) => [key, asJson(item, `${path}.${key}`)]),
    );
  if (['Undefined', 'Null', 'String', 'Boolean'].includes(kind) || Number.isFinite(value)) return value;
  throw new BadRequestException(
    `${path} must be JSON, because pipes convert it to a class, but it's ${kind === 'Number' ? String(value) : `of type ${kind}`}`,
  );
}
