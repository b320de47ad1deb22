// The site of the manual. scripts/docs.mjs fills `pages/` before the build.
import { readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { pageOf } from '../pages.mjs'
import './search-term.mjs'

const index = readFileSync(new URL('../../../docs/README.md', import.meta.url), 'utf8')
/** Each section of docs/README.md, with the first link of each row of its table. */
const sidebar = index
  .split('\n## ')
  .slice(1)
  .map((section, i) => ({
    text: section.split('\n', 1)[0],
    collapsed: i > 0,
    items: Array.from(section.matchAll(/^\| \[(.+?)\]\((.+?)\)/gm), ([, text, target]) => ({
      text,
      link: `/${pageOf(posix.join('docs', target))}`,
    })),
  }))

/** Ranks the guides above look-up pages, and those above pages for contributors. */
function boostDocument(id) {
  if (/^\/docs\/(README|upgrading|recipes\/recipes)\./.test(id)) return 0.5
  if (/^\/docs\/[^/]+$/.test(id)) return 1.5
  if (/^\/(docs\/reference\/|api-names)/.test(id)) return 0.7
  return /^\/(docs\/(?!internals\/)|#|index)/.test(id) ? 1 : 0.1
}

/** The browser gets only the text of these functions, so they cannot use an import. */
const miniSearch = {
  options: { processTerm: (word) => globalThis.searchTermOf(word) },
  searchOptions: {
    boostDocument,
    boost: { title: 4, text: 2, titles: 2 },
    // Only the word that is being typed is incomplete, and a short word is one typing error away from many others.
    prefix: (_, i, terms) => i === terms.length - 1,
    fuzzy: (term) => term.length > 5 && 0.15,
    // By default, a section of one sentence outranks the guide that explains its subject.
    bm25: { k: 1.2, b: 0.4, d: 0.5 },
  },
}

export default {
  title: 'Troupe',
  description: 'Typed actors, sharded entities and replicated data for Node.js',
  srcDir: 'pages',
  outDir: 'dist',
  // Otherwise each page would repeat the list of all pages.
  metaChunk: true,
  // Any other dead link fails the build. The API reference is copied in afterwards.
  ignoreDeadLinks: [/^\/api\//, /^http:\/\/localhost/],
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: {
    // The manual's `<NAME>` is text.
    html: false,
    attrs: { disable: true },
    // The same anchors as on GitHub.
    anchor: {
      slugify: (text) =>
        text
          .toLowerCase()
          .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
          .replaceAll(' ', '-'),
    },
    config({ renderer: { rules } }) {
      const { fence, code_inline: code, link_open: link } = rules
      rules.fence = (tokens, i, ...rest) =>
        tokens[i].info === 'mermaid'
          ? `<Diagram source="${encodeURIComponent(tokens[i].content)}" />`
          : fence(tokens, i, ...rest)
      // Without v-pre, Vue would evaluate `{{ }}`.
      rules.code_inline = (...args) => code(...args).replace('<code', '<code v-pre')
      // With a target, the router leaves the link to the browser.
      rules.link_open = (tokens, i, ...rest) => {
        if (tokens[i].attrGet('href').startsWith('/api/')) tokens[i].attrSet('target', '_self')
        return link(tokens, i, ...rest)
      }
    },
  },
  themeConfig: {
    sidebar,
    outline: [2, 3],
    nav: [
      { text: 'Manual', link: '/docs/README' },
      { text: 'API', link: '/api/index.html', target: '_self' },
    ],
    search: {
      provider: 'local',
      options: { detailedView: true, miniSearch },
    },
  },
  vite: { build: { chunkSizeWarningLimit: 3_000 } },
}
