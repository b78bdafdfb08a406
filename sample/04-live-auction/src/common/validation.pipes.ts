// These pipes keep the sample free of dependencies. `ValidationPipe` with DTOs works just as well.
import { type ArgumentMetadata, BadRequestException, type PipeTransform } from '@nestjs/common';

/** Accepts a string that isn't blank, and trims it. */
export class TextPipe implements PipeTransform<unknown, string> {
  constructor(private readonly maxLength: number) {}

  transform(value: unknown, { data: field }: ArgumentMetadata): string {
    const text = typeof value === 'string' ? value.trim() : '';
    if (text.length > 0 && text.length <= this.maxLength) return text;
    throw new BadRequestException(`${field} must be a string of 1 to ${this.maxLength} characters`);
  }
}

/** Accepts a positive integer. */
export class IntegerPipe implements PipeTransform<unknown, number> {
  constructor(private readonly max: number) {}

  transform(value: unknown, { data: field }: ArgumentMetadata): number {
    if (typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= this.max) return value;
    throw new BadRequestException(`${field} must be an integer from 1 to ${this.max}`);
  }
}

/** Passes each listed field of an object through its pipe, and drops all other fields. */
export class ObjectPipe implements PipeTransform<unknown, object> {
  constructor(private readonly fields: Readonly<Record<string, PipeTransform>>) {}

  transform(value: unknown, metadata: ArgumentMetadata): object {
    const given = (value ?? {}) as Readonly<Record<string, unknown>>;
    return Object.fromEntries(
      Object.entries(this.fields).map(([field, pipe]) => [
        field,
        pipe.transform(given[field], { ...metadata, data: field }),
      ]),
    );
  }
}
