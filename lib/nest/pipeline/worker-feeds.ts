// Finds a worker class's `@SwarmFeed()` properties, and connects their Subjects to the kernel.
import type { Type } from '@nestjs/common';
import { isObservable } from 'rxjs';
import { SwarmConfigurationError } from '../../common/errors/index.js';
import { nameProblem } from '../../kernel/workers/api/name-rules.js';
import type { StateField, FeedDefinition } from '../../kernel/workers/api/worker-definition.interface.js';
import type { SwarmFeedOptions } from '../decorators/swarm-feed.decorator.js';
import { type DecoratedField, decoratedOn, FEED_METADATA } from '../decorators/worker-metadata.js';
import { keepOpen } from './open-subject.js';
import { placeOf, prototypesOf } from './state-fields.js';

/** Returns a class's feeds, including inherited ones, and an error message for each invalid use of `@SwarmFeed`. */
export function feedsOf(
  cls: Type<object>,
  stateFields: readonly StateField[],
): { readonly feeds: ReadonlyMap<string, FeedDefinition> | undefined; readonly problems: readonly string[] } {
  const problems: string[] = [];
  const feeds = new Map<string, FeedDefinition>();
  for (const prototype of prototypesOf(cls)) {
    for (const { key } of decoratedOn(FEED_METADATA, prototype.constructor))
      problems.push(`${placeOf(cls, key)}: @SwarmFeed() can only be used on an instance field`);
    for (const field of decoratedOn(FEED_METADATA, prototype)) {
      const place = placeOf(cls, field.key);
      const problem = feedProblem(prototype, field, stateFields);
      if (problem !== undefined) problems.push(`${place}: ${problem}`);
      else
        feeds.set(field.key as string, feedOf(place, field.key as string, field.options as SwarmFeedOptions));
    }
  }
  return { feeds: feeds.size > 0 ? feeds : undefined, problems };
}

function feedProblem(
  prototype: object,
  { key, isParameter, options }: DecoratedField,
  stateFields: readonly StateField[],
): string | undefined {
  if (isParameter || key === undefined || Object.hasOwn(prototype, key))
    return '@SwarmFeed() can only be used on an instance field';
  const problem = nameProblem(key);
  if (problem !== undefined) return `a feed's name ${problem}`;
  if (stateFields.some((field) => field.key === key)) return "a feed can't be saved; remove @SwarmState()";
  const isValid =
    typeof options === 'object' &&
    options !== null &&
    Object.entries(options).every(
      ([option, value]) => option === 'immediate' && (value === undefined || typeof value === 'boolean'),
    );
  return isValid ? undefined : '@SwarmFeed() has only one option, { immediate: true }';
}

function feedOf(place: string, key: string, { immediate = false }: SwarmFeedOptions): FeedDefinition {
  return {
    isImmediate: immediate,
    listen(instance, emit, failed) {
      const subject = (instance as Readonly<Record<string, unknown>>)[key];
      if (!isObservable(subject))
        throw new SwarmConfigurationError(
          [`${place} has @SwarmFeed(), but isn't a Subject; initialize it with new Subject()`],
          "the worker can't start",
        );
      const release = keepOpen(subject, failed);
      // A BehaviorSubject or ReplaySubject emits its earlier values while it's being subscribed to.
      let isReplaying = true;
      const subscription = subject.subscribe({ next: (value) => isReplaying || emit(value), error: failed });
      isReplaying = false;
      return () => {
        subscription.unsubscribe();
        release();
      };
    },
  };
}
