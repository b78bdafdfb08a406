// Builds the manual as a website in `build/site/dist`: `npm run site`. `SITE_BASE` sets the path below which it's served.
// The pages are copied, so that VitePress and its 100 MB of packages stay out of the source tree.
import { execSync } from 'node:child_process';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
const SITE = join(ROOT, 'build/site');
const filter = (path) => path !== join(ROOT, 'docs/internals');
const copy = (from, to) => cpSync(join(ROOT, from), join(SITE, to), { recursive: true, filter });

rmSync(join(SITE, 'pages'), { recursive: true, force: true });
for (const name of ['package.json', 'package-lock.json', '.npmrc']) copy(`test/tools/site/${name}`, name);
copy('test/tools/site/config.mjs', '.vitepress/config.mjs');
for (const path of ['README.md', 'CHANGELOG.md', 'docs', 'skills']) copy(path, `pages/${path}`);
copy('test/tools/site/public', 'pages/public');
copy('LICENSE', 'pages/LICENSE.md');
// VitePress copies only the images that pages link to.
for (const path of ['docs/alerts.yml', 'docs/grafana.json', 'llms.txt']) copy(path, `pages/public/${path}`);

execSync('npm ci --ignore-scripts --prefer-offline && npx vitepress build', { cwd: SITE, stdio: 'inherit' });
// llms.txt links to the Markdown.
for (const path of ['CHANGELOG.md', 'docs', 'skills']) copy(path, `dist/${path}`);
