import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** Every release, oldest first, with its npm alias and its wire protocol version. */
export const RELEASES = {
  '0.1.0': { package: 'nestjs-swarm-released', protocol: 4 },
  '0.2.0': { package: 'nestjs-swarm-0.2', protocol: 5 },
  '0.3.0': { package: 'nestjs-swarm-0.3', protocol: 6 },
  '0.4.0': { package: 'nestjs-swarm-0.4', protocol: 7 },
  '0.5.0': { package: 'nestjs-swarm-0.5', protocol: 8 },
} as const;

export type Release = keyof typeof RELEASES;

export const ALL_RELEASES = Object.keys(RELEASES) as Release[];

export const LATEST_RELEASE = '0.5.0' satisfies Release;

/** True if `release` is older than `other`. `undefined` stands for the current code, which is newer than all. */
export function predates(release: Release | undefined, other: Release): boolean {
  return release !== undefined && ALL_RELEASES.indexOf(release) < ALL_RELEASES.indexOf(other);
}

/** Returns the folder in which a release is installed. */
export function releasedFolder(release: Release): string {
  return dirname(createRequire(import.meta.url).resolve(`${RELEASES[release].package}/package.json`));
}

/**
 * Imports a module of a release, even one that its package doesn't export.
 *
 * @param path below `dist`, without the extension
 * @typeParam M the exports that the test uses
 */
export function releasedModule<M>(release: Release, path: string): Promise<M> {
  const { href } = pathToFileURL(join(releasedFolder(release), 'dist', `${path}.js`));
  return import(/* @vite-ignore */ href) as Promise<M>;
}
