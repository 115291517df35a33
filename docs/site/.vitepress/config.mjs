// `npm run docs` builds the site from pages/, which scripts/manual/site.mjs fills. The pages in docs/ stay plain Markdown for the repository and
// the package.
import { defineConfig } from 'vitepress'
import { examplePages } from '../../../scripts/manual/example-pages.mjs'
import { anchorOf, contents, entryPoints } from '../../../scripts/manual/manual.mjs'

const sections = contents()
const linkTo = (path) => `/${path.replace(/\.md$/, '')}`
const startOf = (part) => linkTo(sections.find((section) => section.part === part).pages[0].path)

export default defineConfig({
  title: 'Troupe',
  description: 'An actor runtime for TypeScript, with strategies for balancing, caching and replication',
  srcDir: 'pages',
  outDir: 'dist',
  // Otherwise each page repeats the sidebars and the hashes of all pages.
  metaChunk: true,
  // Without an icon, browsers ask for /favicon.ico.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  transformPageData(page) {
    if (page.filePath.startsWith('api/')) page.frontmatter.pageClass = 'api'
    // Their sources need the width more than their few headings do.
    if (page.filePath.startsWith('examples/')) page.frontmatter.aside = false
  },
  markdown: {
    anchor: { slugify: anchorOf },
    config: (markdown) => markdown.use(linkReadmeAsContents).use(labelCells),
  },
  themeConfig: {
    nav: [
      { text: 'Tutorial', link: startOf('Start') },
      { text: 'Actors', link: startOf('Actors and strategies') },
      { text: 'Built on actors', link: startOf('Built on actors') },
      { text: 'Operations', link: startOf('Operations'), activeMatch: '^/operate/' },
      { text: 'Reference', link: startOf('Reference') },
      { text: 'Examples', link: '/examples/', activeMatch: '^/examples/' },
      { text: 'API', link: '/api/', activeMatch: '^/api/' },
    ],
    sidebar: { '/': manualSidebar(), '/examples/': examplesSidebar(), '/api/': apiSidebar() },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: { _render: searchedHtml, miniSearch: { searchOptions: { boostDocument: weightInSearch } } },
    },
  },
  // The search index is one large chunk, which loads on demand.
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
})

/** Shows each part with its sections, whose pages are folded. */
function manualSidebar() {
  const linksOf = (pages) => pages.map((page) => ({ text: page.title, link: linkTo(page.path) }))
  const itemsOf = ({ part, title, pages }) =>
    title === part ? linksOf(pages) : [{ text: title, collapsed: true, items: linksOf(pages) }]
  const groups = [...new Set(sections.map(({ part }) => part))].map((text) => ({
    text,
    items: sections.filter(({ part }) => part === text).flatMap(itemsOf),
  }))
  return [{ text: 'Contents', link: '/contents' }, ...groups]
}

function examplesSidebar() {
  const pages = examplePages()
  const groups = ['Applications', 'Programs'].map((text) => ({
    text,
    items: pages.filter(({ group }) => group === text).map(({ name }) => ({ text: name, link: `/examples/${name}` })),
  }))
  return [{ text: 'All examples', link: '/examples/' }, ...groups]
}

function apiSidebar() {
  const groups = entryPoints().map(({ title, entries }) => ({
    text: title,
    items: entries.map(({ name }) => ({ text: name, link: `/api/${name}` })),
  }))
  return [{ text: 'All entry points', link: '/api/' }, ...groups]
}

/** The search has only the exported names of the API reference, and leaves out the pages that only list others. */
function searchedHtml(source, env, markdown) {
  const path = env.relativePath
  if (/^(contents|(api\/)?index)\.md$/.test(path)) return ''
  if (!path.startsWith('api/')) return markdown.render(source, env)
  const [own] = source.split(/^## References$/m)
  // The index skips a heading without a text.
  const headings = own.match(/^(#|###) .+$/gm).map((heading) => `${heading}\n\nAPI\n`)
  return markdown.render(headings.join('\n'), env)
}

/** A search for a task should find its guide first. VitePress sends this function to the browser as text, so it can use no other. */
function weightInSearch(address) {
  if (/^\/(api|examples)\//.test(address)) return 0.3
  return /^\/(guides|operate)\//.test(address) ? 1.5 : 1
}

function linkReadmeAsContents(markdown) {
  markdown.core.ruler.push('readme-as-contents', ({ tokens }) => {
    const links = tokens.flatMap((token) => token.children ?? []).filter(({ type }) => type === 'link_open')
    for (const link of links)
      link.attrSet('href', link.attrGet('href').replace(/^((?:\.\.\/)*)README\.md/, '$1contents.md'))
  })
}

/** Gives each cell after the first the title of its column, which a phone shows in place of the table's head. */
function labelCells(markdown) {
  markdown.core.ruler.push('label-cells', ({ tokens }) => {
    let titles = []
    let column = 0
    for (const [i, token] of tokens.entries()) {
      if (token.type === 'table_open') titles = []
      if (token.type === 'tr_open') column = 0
      if (token.type === 'th_open') titles.push(tokens[i + 1].children.map(({ content }) => content).join(''))
      if (token.type !== 'td_open') continue
      if (column > 0 && titles[column] !== '') token.attrSet('data-title', titles[column])
      column++
    }
  })
}
