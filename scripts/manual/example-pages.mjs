// The site's pages of the examples. A program's page is made from its head comment, and an application's page from its README.
import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { contents, examples } from './manual.mjs'

const root = new URL('../..', import.meta.url)
const read = (file) => readFileSync(new URL(file, root), 'utf8').replaceAll('\r\n', '\n')

/** The first application, and the first program. */
const FIRST = ['in-a-page', 'hello']

/** @returns the page of each example. Links start in the site's folder examples/. */
export function examplePages() {
  return [...examples()]
    .sort(([a], [b]) => Number(FIRST.includes(b)) - Number(FIRST.includes(a)))
    .map(([name, main]) => (main.endsWith('/main.ts') ? applicationPage(name) : programPage(name, main)))
}

/** @returns examples/README.md, with links to the pages instead of the files */
export function examplesIndex() {
  return relinked(read('examples/README.md')).replace(/\]\(([\w-]+)(?:\.ts|\/README\.md)\)/g, ']($1.md)')
}

/** @returns the end of examples/README.md: a table for each kind of example */
export function exampleTables() {
  const tables = ['Applications', 'Programs'].map((group) => {
    const rows = examplePages()
      .filter((page) => page.group === group)
      .map(({ name, summary }) => `| [${name}](${name}${group === 'Programs' ? '.ts' : '/README.md'}) | ${summary} |\n`)
    return `## ${group}\n\n| example | shows |\n| --- | --- |\n${rows.join('')}`
  })
  return tables.join('\n')
}

/** The head comment has a summary, and a line `@see docs/PAGE.md` for each page of the manual that explains the program. */
function programPage(name, file) {
  const [, comment, code] = /^\/\*\*(.+?)\*\/\n(.+)$/s.exec(read(file)) ?? []
  if (comment === undefined) throw new Error(`${file} must begin with a comment like that of examples/hello.ts`)
  const [about, ...seen] = comment.replace(/^ \*/gm, '').split('@see')
  const summary = about.trim().replace(/\s+/g, ' ')
  const text = [
    `# Example: ${name}`,
    summary,
    fenced('sh', `npm run example -- ${name}\n`),
    `That command needs a clone of the repository. In a [copy from the package](index.md), run \`npx tsx ${file}\`.`,
    '## Source',
    fenced('ts', code),
    '## In the manual',
    seen.map((path) => `- ${manualLink(path.trim(), file)}\n`).join(''),
  ].join('\n\n')
  return { name, group: 'Programs', summary, text }
}

function manualLink(path, from) {
  const page = contents()
    .flatMap(({ pages }) => pages)
    .find((each) => `docs/${each.path}` === path)
  if (page === undefined) throw new Error(`${from} names ${path}, which docs/README.md does not list`)
  return `[${page.title}](../${page.path}): ${page.about}`
}

/** The page ends with the central source: the first file of each table of files in the README. */
function applicationPage(name) {
  const folder = `examples/${name}`
  const readme = read(`${folder}/README.md`)
  const files = readdirSync(new URL(folder, root), { recursive: true }).map((file) => file.replaceAll('\\', '/'))
  const sources = [...readme.matchAll(/^\| file.*\n.*\n\| `(.+?)`/gm)].map(([, first]) => {
    const file = files.find((each) => each === first) ?? files.find((each) => posix.basename(each) === first)
    if (file === undefined) throw new Error(`${folder}/README.md names ${first}, which is not a file of the example`)
    return `## Source of \`${file}\`\n\n${fenced('ts', read(`${folder}/${file}`))}\n`
  })
  const summary = `${/^# (.+)/.exec(readme)[1]}.`
  return { name, group: 'Applications', summary, text: [relinked(readme), ...sources].join('\n') }
}

function relinked(readme) {
  return readme.replace(/\]\((?:\.\.\/)+docs\//g, '](../').replaceAll('](../README.md)', '](index.md)')
}

function fenced(language, code) {
  return `\`\`\`\`${language}\n${code}\`\`\`\``
}
