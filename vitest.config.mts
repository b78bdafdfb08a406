import { defineConfig } from 'vitest/config';
import { pageFilesPlugin } from './lib/dashboard/page/bundle.mjs';

const oxc = { decorator: { legacy: true, emitDecoratorMetadata: true } };

// The default of one second is too short for a busy machine.
const expect = { poll: { timeout: 20_000 } };

// In-process tests use every core. Tests that spawn processes run two files at a time, and network tests run six at a time
// because they mostly wait.
export default defineConfig({
  test: {
    projects: [
      {
        oxc,
        plugins: [pageFilesPlugin()],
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
          // Long enough that only a hung test times out, even on a busy machine.
          testTimeout: 120_000,
        },
      },
      {
        oxc,
        plugins: [pageFilesPlugin()],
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
        oxc,
        test: { name: 'overload', include: ['test/soak/overload.spec.ts'], testTimeout: 600_000 },
      },
      {
        oxc,
        test: { name: 'deploy', include: ['test/soak/deploy/**/*.spec.ts'], testTimeout: 300_000 },
      },
      {
        oxc,
        test: {
          name: 'upgrade',
          include: ['test/soak/upgrade.spec.ts'],
          testTimeout: 1_800_000,
          hookTimeout: 60_000,
        },
      },
      {
        oxc,
        test: { name: 'state', include: ['test/soak/{state,sleep,stored}.spec.ts'], testTimeout: 600_000 },
      },
      {
        oxc,
        test: { name: 'retries', include: ['test/soak/{retries,tasks}.spec.ts'], testTimeout: 900_000 },
      },
      {
        oxc,
        test: { name: 'collections', include: ['test/soak/collections.spec.ts'], testTimeout: 900_000 },
      },
      {
        oxc,
        test: { name: 'leaks', include: ['test/soak/leaks.spec.ts'], testTimeout: 3_600_000 },
      },
      {
        oxc,
        test: { name: 'schedule', include: ['test/soak/schedule.spec.ts'], testTimeout: 1_800_000 },
      },
      {
        oxc,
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
        oxc,
        test: {
          name: 'history',
          include: ['test/network/history/history.spec.ts'],
          maxConcurrency: 3,
          testTimeout: 240_000,
          hookTimeout: 120_000,
        },
      },
      {
        oxc,
        test: {
          name: 'long-history',
          include: ['test/soak/history.spec.ts'],
          maxConcurrency: 2,
          testTimeout: 900_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});
