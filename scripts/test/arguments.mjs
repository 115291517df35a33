import { existsSync, readFileSync } from 'node:fs'
import { posix, relative, resolve, sep } from 'node:path'

const WITH_VALUE = new Set(['--match', '-m', '--timeout', '-T', '--concurrency', '-c'])
/** AVA runs no file if all patterns exclude, so this one precedes them. */
const ALL_FILES = '**'

/** @param argv of AVA. A pattern that only excludes files is no selection */
export function selectsFiles(argv) {
  return argv.some((argument, i) => argument !== ALL_FILES && !/^[-!]/.test(argument) && !WITH_VALUE.has(argv[i - 1]))
}

/**
 * Parses the arguments of `npm test`.
 *
 * @param argv without node and the script
 * @returns root: folder with AVA's configuration; folder: the current one from there, such as `packages/core/`, which limits the
 *   run; patterns: of test files, as AVA takes them; problem: why nothing can be run, or null
 */
export function readArguments(argv) {
  const root = resolve(import.meta.dirname, '../..')
  const found = {
    root,
    folder: process.cwd().startsWith(root + sep) ? `${relative(root, process.cwd()).replaceAll(sep, '/')}/` : '',
    verbose: false,
    slow: false,
    gate: false,
    timings: false,
    costs: false,
    retry: false,
    patterns: [],
    avaFlags: [],
    problem: null,
  }
  for (let i = 0; i < argv.length; i++) {
    const [name, ...rest] = argv[i].split('=')
    const value = WITH_VALUE.has(name) ? (rest.length > 0 ? rest.join('=') : argv[++i]) : undefined
    if (name === '--verbose' || name === '-v') found.verbose = true
    else if (name === '--slow') found.slow = true
    else if (name === '--gate') found.gate = true
    else if (name === '--costs') found.costs = true
    else if (name === '--timings') found.timings = true
    else if (name === '--retry') found.retry = true
    else if (name === '--isolate')
      continue // Each file has a thread of its own.
    else if (name === '--')
      continue // npm removes it, and pnpm passes it on.
    else if (name === '--watch' || name === '-w')
      found.problem = 'this runner ends with a verdict; to watch, run: npx ava --watch'
    else if (value !== undefined) found.avaFlags.push(name, value)
    else if (name.startsWith('-')) found.avaFlags.push(argv[i])
    else found.patterns.push(argv[i])
  }
  found.slow ||= found.gate
  if (found.slow && !found.avaFlags.some((flag) => /^(--timeout|-T)$/.test(flag)))
    found.avaFlags.push('--timeout', '15m')
  if (found.timings) found.avaFlags.push('--serial')
  found.patterns = found.patterns.flatMap((given) => {
    const exists = (path) => existsSync(resolve(root, path.replace(/:[\d,-]+$/, '')))
    const fromFolder = posix.join(found.folder, given)
    const pattern = exists(fromFolder) ? fromFolder : given
    // AVA selects by line in JavaScript only: here the line becomes the title of the test around it.
    const [, file, line] = /^(.+\.ts):(\d+)$/.exec(pattern) ?? []
    if (file !== undefined && existsSync(resolve(found.root, file))) {
      const title = titleAt(resolve(found.root, file), Number(line))
      if (title === null) found.problem = `there is no test at line ${line} of ${file}, nor above it`
      else found.avaFlags.push('--match', title)
      return [file]
    }
    // A word that is neither a path nor a glob selects the files whose path contains it.
    const isLiteral = /[*?{}[\]!]/.test(pattern) || exists(pattern)
    return isLiteral ? [pattern] : [`**/*${pattern}*`, `**/*${pattern}*/**`]
  })
  if (found.patterns.length > 0 && !selectsFiles(found.patterns)) found.patterns.unshift(ALL_FILES)
  return found
}

/** The title of the last test that begins at or above a line; null where none does. */
function titleAt(file, line) {
  const text = readFileSync(file, 'utf8')
    .split('\n')
    .slice(0, line + 1)
    .join('\n')
  const starts = [...text.matchAll(/^(?:test(?:\.\w+)*|slowTest)\(\s*(['"`])(.+?)\1/gm)]
  const above = starts.filter(({ index }) => text.slice(0, index).split('\n').length <= line)
  return above.at(-1)?.[2] ?? null
}
