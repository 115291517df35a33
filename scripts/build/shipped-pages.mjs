// Copies the pages of docs/ that a package's README links into that package, because its tarball has no `../../docs`.
// Each package runs this with `place` in `prepack`, and with `remove` in `postpack`.
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = resolve(import.meta.dirname, '../..')
/** Matches links and images. It also matches code, without a target, so that link syntax inside code is skipped. */
const LINK = /```[\s\S]*?```|`[^`\n]*`|!?\[([^\]]*)\]\(([^)\s]+)\)/g

/** @returns the files that a page links, without anchors and web addresses */
export function linksOf(text) {
  return [...text.matchAll(LINK)].map(([, , target]) => fileOf(target)).filter((file) => file !== '')
}

function fileOf(target = '') {
  return /^\w+:/.test(target) ? '' : target.split('#')[0]
}

/** Writes the pages into a package's folder, and replaces its README with a relinked copy. */
export function placePages(folder) {
  const readme = join(folder, 'README.md')
  // An interrupted run may have left the original there.
  if (!existsSync(originalReadme(folder))) renameSync(readme, originalReadme(folder))
  const home = posix.join('packages', relative(join(root, 'packages'), folder))
  const text = readFileSync(originalReadme(folder), 'utf8')
  const linked = linksOf(text).map((file) => posix.join(home, file))
  /** Maps a page's path in the repository to its path in the tarball. */
  const pages = new Map(linked.filter((file) => /^docs\/.+\.md$/.test(file)).map((file) => [file, file]))
  writeFileSync(readme, relinked(text, `${home}/README.md`, 'README.md', home, pages))
  for (const page of pages.keys()) {
    mkdirSync(dirname(join(folder, page)), { recursive: true })
    writeFileSync(join(folder, page), relinked(readFileSync(join(root, page), 'utf8'), page, page, home, pages))
  }
}

/** Removes the pages, and restores the original README. */
export function removePages(folder) {
  if (!existsSync(originalReadme(folder))) return
  rmSync(join(folder, 'docs'), { recursive: true, force: true })
  renameSync(originalReadme(folder), join(folder, 'README.md'))
}

function originalReadme(folder) {
  return join(folder, '.repository-readme')
}

/** Rewrites a page's links for the tarball. A link to a file that is not packed becomes plain text. */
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

/** A tarball has the sources of its package, but not the tests. */
function isPacked(file, home) {
  return file.startsWith(`${home}/src/`) && !file.includes('.test.') && existsSync(join(root, file))
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [action] = process.argv.slice(2)
  if (action === 'place') placePages(resolve('.'))
  else removePages(resolve('.'))
}
