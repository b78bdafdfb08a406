import { defineConfig } from 'vitest/config';
import { pageFilesPlugin } from './lib/dashboard/page/bundle.mjs';
import { COMPILED_MODULES, compiledLibraryPlugin } from './test/tools/runner/compiled-library.mjs';

// The default of one second is too short for a busy machine.
const expect = { poll: { timeout: 20_000 } };

// In-process tests use every core. Tests that spawn processes run two files at a time, and network tests run six at a time
// because they mostly wait.
export default defineConfig({
  oxc: { decorator: { legacy: true, emitDecoratorMetadata: true } },
  plugins: [process.env['COMPILED_LIBRARY'] === 'true' ? compiledLibraryPlugin() : pageFilesPlugin()],
  test: {
    // The summary at the end of a run has only the messages, so they must show the values.
    chaiConfig: { truncateThreshold: 600 },
    server: { deps: { external: [COMPILED_MODULES] } },
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: [
            'test/{unit,simulation,behavior,released,fuzz}/**/*.spec.ts',
            'test/network/history/checker.spec.ts',
          ],
          setupFiles: ['reflect-metadata', 'test/support/patient-test-kit.ts'],
          expect,
          // Isolation would reload and recompile the library for each file, which takes a third of the run time.
          isolate: false,
          // Tests allocate many short-lived objects, so a large young generation saves most collections.
          // Pretenuring would make the tests that measure promotion depend on which earlier objects survived.
          execArgv: [
            '--min-semi-space-size=64',
            '--max-semi-space-size=128',
            '--no-allocation-site-pretenuring',
          ],
          // Long enough that only a hung test times out, even on a busy machine.
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'processes',
          include: ['test/{e2e,package}/**/*.spec.ts'],
          setupFiles: ['reflect-metadata'],
          expect,
          maxWorkers: 2,
          testTimeout: 240_000,
          hookTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'network',
          include: ['test/network/*.spec.ts'],
          setupFiles: ['reflect-metadata'],
          expect,
          maxConcurrency: 6,
          testTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'history',
          include: ['test/network/history/history.spec.ts'],
          maxConcurrency: 3,
          testTimeout: 240_000,
          hookTimeout: 120_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'soak',
          include: ['test/soak/**/*.spec.ts'],
          maxConcurrency: 2,
          testTimeout: 3_600_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
