import { spawnSync } from 'node:child_process';

/** Returns the reason to skip tests with promtool, or `undefined` to run them. With `CI=true`, they always run. */
export function whyNoPromtool(): string | undefined {
  const isMissing = spawnSync('promtool', ['--version'], { stdio: 'ignore' }).error !== undefined;
  return isMissing && process.env['CI'] !== 'true'
    ? 'promtool is not installed (Debian: prometheus)'
    : undefined;
}
