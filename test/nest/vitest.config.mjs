// For the folders in `build/` that `run.mjs` makes.
import { defineConfig } from 'vitest/config';

export default defineConfig({
  oxc: { decorator: { legacy: true, emitDecoratorMetadata: true } },
  test: {
    include: ['test/{unit,behavior,nest}/**/*.spec.ts'],
    setupFiles: ['reflect-metadata', 'test/support/patient-test-kit.ts'],
    isolate: false,
    expect: { poll: { timeout: 20_000 } },
    testTimeout: 120_000,
  },
});
