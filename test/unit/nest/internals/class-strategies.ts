import { onTestFinished } from 'vitest';
import { decorated } from '../../../../lib/common/payload/json-trace.js';

/** After one class with `@Exclude()`, all keys are watched, so later tests would miss the code that skips keys. */
export function forgetClassStrategies(): void {
  if (decorated.delete(undefined)) onTestFinished(() => void decorated.add(undefined));
}
