import { type ArgumentMetadata, BadRequestException, type PipeTransform } from '@nestjs/common';

/** Accepts a string that matches a pattern. `ValidationPipe` with DTOs works just as well. */
export class MatchPipe implements PipeTransform<unknown, string> {
  constructor(
    private readonly pattern: RegExp,
    private readonly description: string,
  ) {}

  transform(value: unknown, { data: field }: ArgumentMetadata): string {
    if (typeof value === 'string' && this.pattern.test(value)) return value;
    throw new BadRequestException(`${field} must have ${this.description}`);
  }
}
