// Installs programs that Debian lacks from conda-forge.
import { spawnSync } from 'node:child_process';

/** Returns the command of the package manager, or `undefined` if there is none. */
export function findConda() {
  return ['micromamba', 'conda'].find((one) => !spawnSync(one, ['--version'], { stdio: 'ignore' }).error);
}

/** Installs a package, such as `mongodb=7`, in a folder of its own. Returns true if that succeeded. */
export function installFromConda(conda, spec, folder) {
  const channel = ['--override-channels', '--channel', 'conda-forge'];
  const args = ['create', '--yes', '--quiet', '--prefix', folder, ...channel, spec];
  return spawnSync(conda, args, { stdio: 'inherit' }).status === 0;
}
