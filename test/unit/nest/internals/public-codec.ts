import { onTestFinished } from 'vitest';
import { decorated } from '../../../../lib/common/payload/hidden/class-rules.js';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import type { Advice } from '../../../../lib/common/runtime/advice.js';
import { loadClassRules } from '../../../../lib/nest/internals/class-transformer.js';
import { QuietLogger } from '../../../support/quiet.logger.js';

/** Creates a codec that reads class-transformer's decorators. */
export async function createPublicCodec() {
  const advice: Advice[] = [];
  const logger = Object.assign(new QuietLogger(), { advise: (one: Advice) => advice.push(one) });
  const refs = { describe: () => undefined, make: () => ({}) };
  const codec = createPayloadCodec({ refs, classes: await loadClassRules(logger) });
  const copy = (value: unknown, instances: 'public' | 'flatten' = 'public') =>
    codec.copy(value, { root: 'answer', instances, maxBytes: 8_000_000 });
  return { advice, codec, copy };
}

/** After one class with `@Exclude()`, all keys are watched, so later tests would miss the code that skips keys. */
export function forgetClassStrategies(): void {
  if (decorated.delete(undefined)) onTestFinished(() => void decorated.add(undefined));
}
