import type * as stores from '../../support/all-stores.js';
import { releasedModule, type Release } from '../released-build.js';

/** A release that has stores. */
export type StoringRelease = Exclude<Release, '0.1.0'>;

export const STORING_RELEASES: readonly StoringRelease[] = ['0.2.0', '0.3.0'];

/** Returns a release's stores in one module, like `all-stores.ts`. */
export async function releasedStores(release: StoringRelease): Promise<typeof stores> {
  // Release 0.2.0 has such a module already.
  const names = release === '0.2.0' ? [] : ['memory-store', 'postgres-store', 'redis-store', 'sqlite-store'];
  const modules = ['index', ...names].map((name) => releasedModule<object>(release, `stores/${name}`));
  return Object.assign({}, ...(await Promise.all(modules))) as typeof stores;
}
