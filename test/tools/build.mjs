// Builds the library and the test applications, unless they're up to date.
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { buildIfStale, LIBRARY } from '../../sample/support/build.mjs';

const samples = readdirSync(new URL('../../sample', import.meta.url))
  .filter((name) => /^\d/.test(name))
  .map((name) => `sample/${name}/src`);

const APPLICATIONS = {
  args: ['run', '--silent', 'build:apps'],
  output: 'build/test',
  proof: 'build/test/e2e/apps/bundled',
  sources: ['test', ...samples, LIBRARY.proof, ...LIBRARY.sources],
};

export const buildLibrary = () => buildIfStale(LIBRARY);

export async function buildApplications() {
  await buildLibrary();
  await buildIfStale(APPLICATIONS);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  await (process.argv.includes('--library') ? buildLibrary() : buildApplications());
}
