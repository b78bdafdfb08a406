// Checks what the compiler tells a user, which `@ts-expect-error` in types/ can't.
import { expect, it } from 'vitest';
import { compileFiles } from './support/compiled-page.js';

const PROGRAM = `
import type { SwarmRegistry, WorkerContext } from 'nestjs-swarm';
declare const swarm: SwarmRegistry;
class Lamp { onWorkerCreate(worker: WorkerContext, args: { model: string }) {} }
swarm.ref('a', Lamp);
swarm.register('a', Lamp);
swarm.registerOrGet('a', Lamp);
swarm.ref('a', Lamp, {});
`;

it('reports missing start arguments as such, and not as a class that should be a string', async () => {
  const output = await compileFiles('compile-errors', [['program.ts', PROGRAM]], 'typescript-7').catch(
    String,
  );
  expect(Array.from(output.matchAll(/error TS\d+: (.*)/g), ([, message]) => message)).toEqual([
    'Expected 3 arguments, but got 2.',
    'Expected 3-4 arguments, but got 2.',
    'Expected 3-4 arguments, but got 2.',
    expect.stringContaining('{ model: string; }'),
  ]);
});
