import type { NestInterceptor } from '@nestjs/common';
import type { ExternalContextCreator } from '@nestjs/core';
import type { InterceptorsConsumer } from '@nestjs/core/interceptors/interceptors-consumer.js';
import { tap } from 'rxjs';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';

/**
 * Notes an interceptor's error, such as a failed commit, before an outer one can turn it into a reply. Nothing reads the reply to a message
 * with `mustFinish`, so that message would be lost.
 */
export function noteInterceptorErrors(creator: ExternalContextCreator): void {
  const consumer = (creator as unknown as { interceptorsConsumer: InterceptorsConsumer })
    .interceptorsConsumer;
  const intercept = consumer.intercept.bind(consumer);
  consumer.intercept = (interceptors, args, ...rest) => {
    const context = args[1] as MessageContext;
    if (!context.mustFinish) return intercept(interceptors, args, ...rest);
    const error = (thrown: unknown): void => {
      // After a timeout, the running method's outcome decides.
      if (!context.unsettledCalls) context.thrown ??= thrown ?? null;
    };
    const observer: NestInterceptor = { intercept: (_, next) => next.handle().pipe(tap({ error })) };
    return intercept(interceptors.flatMap((inner) => [observer, inner]).slice(1), args, ...rest);
  };
}
