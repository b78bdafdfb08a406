// Generates llms.txt (https://llmstxt.org) from the tables of docs/README.md: `npm run docs`. With `--print`, prints it instead.
import { readFileSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';

const ROOT = new URL('../../../', import.meta.url);

const read = (path) => readFileSync(new URL(path, ROOT), 'utf8');
const { name, description } = JSON.parse(read('package.json'));

const sections = read('docs/README.md')
  .split(/^## /m)
  .flatMap((section) => {
    const [heading] = section.split('\n');
    const pages = Array.from(
      section.matchAll(/^\| \[(.+?)\]\((.+?)\) \| (.+) \|$/gm),
      ([, title, path, contents]) => `- [${title}](${posix.join('docs', path)}): ${contents}\n`,
    );
    return pages.length === 0 ? [] : `## ${heading}\n\n${pages.join('')}`;
  });

const text = [
  `# ${name}\n`,
  `> ${description}\n`,
  `Start with the [skill](skills/${name}/SKILL.md), which has the rules that differ from what you would guess. Paths are relative to this file.\n`,
  ...sections,
].join('\n');

if (process.argv.includes('--print')) process.stdout.write(text);
else writeFileSync(new URL('llms.txt', ROOT), text);
