import { BadRequestException, type PipeTransform } from '@nestjs/common';
import { z } from 'zod';

/** Rejects a value that doesn't match its schema. `ValidationPipe` with DTOs works just as well. */
function pipeOf<T>(schema: z.ZodType<T>): PipeTransform<unknown, T> {
  return {
    transform(value) {
      const result = schema.safeParse(value);
      if (!result.success) throw new BadRequestException(z.prettifyError(result.error));
      return result.data;
    },
  };
}

const id = z.string().regex(/^[\w-]{1,64}$/);
const decision = z.object({ approvalId: id, isApproved: z.boolean() });
export type Decision = z.infer<typeof decision>;

export const ID = pipeOf(id);
export const TEXT = pipeOf(z.string().trim().min(1).max(4_000));
export const DECISION = pipeOf(decision);
