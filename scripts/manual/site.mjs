// `npm run docs`: builds the home page, the manual, the examples and the API reference into docs/site/dist, checks the links, and serves
// the site on localhost. `--build` does not serve. `--check` tries the site in Chromium instead of serving it.
// The generator is not a member of the workspace, so that only this command installs it.
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { examplePages, examplesIndex } from './example-pages.mjs'
import { contents, llmsTxt } from './manual.mjs'

const root = resolve(import.meta.dirname, '../..')
const docs = join(root, 'docs')
const site = join(docs, 'site')
/** The Markdown of all pages, copied or generated. */
const pages = join(site, 'pages')
const dist = join(site, 'dist')

if (!isInstalled()) run('npm ci --ignore-scripts --no-audit --no-fund')
writePages()
run('node ../api/node_modules/typedoc/bin/typedoc --options ../api --out pages/api --logLevel Warn')
run('node node_modules/vitepress/bin/vitepress.js build')
// Language models read the Markdown.
for (const { path } of contents().flatMap((section) => section.pages)) cpSync(join(docs, path), join(dist, path))
writeFileSync(join(dist, 'llms.txt'), llmsTxt(''))

const faults = linkFaults()
if (faults.length > 0) {
  console.error(faults.join('\n'))
  process.exit(1)
}
if (process.argv.includes('--check')) run('node check.mjs')
else if (!process.argv.includes('--build')) run('node node_modules/vite/bin/vite.js preview --outDir dist')

function isInstalled() {
  const stamp = join(site, 'node_modules', '.package-lock.json')
  return existsSync(stamp) && statSync(stamp).mtimeMs >= statSync(join(site, 'package-lock.json')).mtimeMs
}

function writePages() {
  rmSync(pages, { recursive: true, force: true })
  for (const name of readdirSync(docs).filter((name) => name !== 'site' && name !== 'api'))
    cpSync(join(docs, name), join(pages, name === 'README.md' ? 'contents.md' : name), { recursive: true })
  // A test runs the programs of the README.
  const [program] = /^```ts$.+?^```$/ms.exec(readFileSync(join(root, 'README.md'), 'utf8'))
  const home = readFileSync(join(site, 'home.md'), 'utf8')
  write(join(pages, 'index.md'), home.split('<!-- The first program of README.md -->').join(program))
  write(join(pages, 'examples', 'index.md'), examplesIndex())
  for (const { name, text } of examplePages()) write(join(pages, 'examples', `${name}.md`), text)
}

/** The tests check the links of the Markdown. This checks the generated links, and that a page loads nothing from another host. */
function linkFaults() {
  const files = readdirSync(dist, { recursive: true }).filter((file) => file.endsWith('.html'))
  const texts = new Map(files.map((file) => [join(dist, file), readFileSync(join(dist, file), 'utf8')]))
  const anchors = new Map([...texts].map(([file, html]) => [file, new Set(html.match(/(?<= id=")[^"]+/g))]))
  return files.flatMap((page) => {
    const links = texts.get(join(dist, page)).matchAll(/<(a|img|link|script)\b[^>]*? (?:href|src)="([^"]*)"/g)
    return [...links].flatMap(([, tag, target]) => {
      if (/^(?:https?:)?\/\//.test(target)) return tag === 'a' ? [] : [`${page} loads ${target} from another host`]
      if (target.startsWith('data:')) return []
      const { pathname, hash } = new URL(target, `file:///${page}`)
      const file = join(dist, pathname, pathname.endsWith('/') ? 'index.html' : '')
      const isThere = hash === '' ? existsSync(file) : anchors.get(file)?.has(decodeURIComponent(hash.slice(1)))
      return isThere ? [] : [`${page} links ${target}, which is not on the site`]
    })
  })
}

function write(file, text) {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, text)
}

function run(command) {
  // One string and a shell: on Windows npm is a .cmd file, which Node starts in no other way.
  const { status } = spawnSync(command, { cwd: site, shell: true, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
