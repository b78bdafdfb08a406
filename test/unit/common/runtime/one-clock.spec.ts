import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const LIB = fileURLToPath(new URL('../../../../lib/', import.meta.url));
/** The folders that run in virtual time and must not read real time. */
const KERNEL = [
  'kernel',
  'nest/pipeline',
  'nest/decorators',
  'common/payload',
  'protocol',
  'transport/memory',
  'transport/relay',
];
/** `WorkerContext` declares two methods with the names of the global timers, and quotes them. */
const FORBIDDEN =
  /\b(?:Date\.now|new Date\(\)|Math\.random|performance\.|process\.hrtime|(?<!')set(?:Timeout|Interval)(?!\(callback: )|setImmediate|node:timers|randomUUID|randomBytes)/;

function sources(folder: string): string[] {
  return readdirSync(join(LIB, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => join(folder, file));
}

/** Removes comments, which may mention what the code must not use. */
function codeOf(file: string): string {
  return readFileSync(join(LIB, file), 'utf8').replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
}

describe("the kernel's use of time and randomness", () => {
  it.each(KERNEL.flatMap(sources))('uses only the runtime in %s', (file) => {
    expect(codeOf(file)).not.toMatch(FORBIDDEN);
  });

  it('detects direct use in a file that has it', () => {
    expect(codeOf('common/runtime/node-runtime.ts')).toMatch(FORBIDDEN);
  });
});
