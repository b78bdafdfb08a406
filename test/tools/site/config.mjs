// The settings of VitePress. `build.mjs` copies this file.
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { slug } from 'github-slugger';

const base = `${process.env.SITE_BASE ?? ''}/`;
const asIndex = (path) => path.replace(/README\.md/, 'index.md');

/** llms.txt is generated from the manual's index, and has its sections and pages. */
const index = readFileSync('pages/public/llms.txt', 'utf8');
const sidebar = index
  .split(/^## /m)
  .slice(1)
  .map((section, at) => ({
    text: section.split('\n')[0],
    collapsed: at > 1,
    items: Array.from(section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm), ([, text, path]) => ({
      text,
      link: posix.join('/', asIndex(path)),
    })),
  }));

export default {
  title: 'nestjs-swarm',
  description: /^> (.+)/m.exec(index)[1],
  base,
  head: [
    ['link', { rel: 'icon', href: `${base}favicon.svg` }],
    ['link', { rel: 'stylesheet', href: `${base}site.css` }],
  ],
  srcDir: 'pages',
  outDir: 'dist',
  rewrites: asIndex,
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    // The pages' links use GitHub's anchors.
    anchor: { slugify: slug },
    attrs: { disable: true },
    config(markdown) {
      const { normalizeLink } = markdown;
      markdown.normalizeLink = (url) => normalizeLink(url.includes('://') ? url : asIndex(url));
    },
  },
  themeConfig: {
    sidebar,
    nav: [
      { text: 'Manual', link: '/docs/' },
      { text: 'API', link: '/docs/reference/api' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    search: {
      provider: 'local',
      options: {
        miniSearch: {
          searchOptions: {
            // VitePress sends this function's text to the browser, so it can't use other variables.
            boostDocument: (id) => {
              if (/reference\/api|CHANGELOG/.test(id)) return 0.2;
              return /docs\/(guides|start)\//.test(id) ? 3 : 1;
            },
          },
        },
      },
    },
  },
};
