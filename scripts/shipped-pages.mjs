// The pages of a package in its tarball, where `../../docs` leads nowhere: its README and the pages of docs/ that
// this links. `prepack` of each package puts them there, `postpack` takes them away again.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
/** Code, or a link, or a picture: what looks like one in code is none. */
const LINK = /```[\s\S]*?```|`[^`\n]*`|!?\[([^\]]*)\]\(([^)\s]+)\)/g

/** @returns where the links of a page lead that are no web addresses, without what follows a # */
export function linksOf(text) {
  return [...text.matchAll(LINK)].map(([, , target]) => fileOf(target)).filter((file) => file !== '')
}

function fileOf(target = '') {
  return /^\w+:/.test(target) ? '' : target.split('#')[0]
}

/** Puts the pages into the folder of a package, and its README aside. */
export function placePages(folder) {
  const readme = join(folder, 'README.md')
  // One that is aside already is of a run that was broken off.
  if (!existsSync(aside(folder))) renameSync(readme, aside(folder))
  const home = posix.join('packages', relative(join(root, 'packages'), folder))
  const text = readFileSync(aside(folder), 'utf8')
  const linked = linksOf(text).map((file) => posix.join(home, file))
  /** Where each page is in the tarball, by where it is in the repository. */
  const pages = new Map(linked.filter((file) => /^docs\/[^/]+\.md$/.test(file)).map((file) => [file, file]))
  if (pages.size > 0) mkdirSync(join(folder, 'docs'), { recursive: true })
  writeFileSync(readme, relinked(text, `${home}/README.md`, 'README.md', home, pages))
  for (const page of pages.keys()) {
    writeFileSync(join(folder, page), relinked(readFileSync(join(root, page), 'utf8'), page, page, home, pages))
  }
}

/** Leaves the folder of a package as it was. */
export function removePages(folder) {
  if (!existsSync(aside(folder))) return
  rmSync(join(folder, 'docs'), { recursive: true, force: true })
  renameSync(aside(folder), join(folder, 'README.md'))
}

function aside(folder) {
  return join(folder, '.repository-readme')
}

/** A page with links that lead somewhere in the tarball; of the others the text is left. */
function relinked(text, from, to, home, pages) {
  return text.replaceAll(LINK, (whole, words, target) => {
    const file = fileOf(target)
    if (file === '') return whole
    const there = posix.join(posix.dirname(from), file)
    const packed = pages.get(there) ?? (isPacked(there, home) ? posix.relative(home, there) : null)
    if (packed === null) return words
    return `[${words}](${posix.relative(posix.dirname(to), packed)}${target.slice(file.length)})`
  })
}

/** Sources are, tests are not. */
function isPacked(file, home) {
  return file.startsWith(`${home}/src/`) && !file.includes('.test.') && existsSync(join(root, file))
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [what] = process.argv.slice(2)
  if (what === 'place') placePages(resolve('.'))
  else removePages(resolve('.'))
}
