import { posix } from 'node:path'
import type { Source } from './source-scan.ts'

/**
 * Compares the maps of a page with the code. A map is a block of `text` whose first line is a folder. Each later line has names
 * that are two spaces apart, and then their description. A name is inside the closest folder above it that is indented less.
 */

interface Entry {
  /** From the root. That of a folder ends with a slash. */
  readonly path: string
  readonly folder: string
  readonly line: number
}

const NAMES = /^( +)((?:[\w.-]+(?:\/|\.ts)(?: {2}|$))+)/
const IS_TEST = /\.(test|contract|browser)\.ts$|\/testing\//

/** @returns each name that does not exist, each neighbour of a name that is missing, and each import from a line above */
export function mapFaults(page: string, sources: readonly Source[], exists: (path: string) => boolean): string[] {
  const maps = [...page.matchAll(/^```text\n(.*?)\n```$/gms)].map(([, text]) => entriesOf(text!))
  const code = sources.filter(({ path }) => !IS_TEST.test(path))
  return maps.flatMap((entries) => [
    ...entries.filter(({ path }) => !exists(path)).map(({ path }) => `${path} is on a map, but does not exist`),
    ...omissions(entries, code).map((path) => `${path} is missing from its map`),
    ...upwardImports(entries, code),
  ])
}

function entriesOf(map: string): Entry[] {
  const [root = '', ...lines] = map.split('\n')
  const open = [{ indent: 0, path: root === './' ? '' : root }]
  return lines.flatMap((text, line) => {
    const [, spaces, names] = NAMES.exec(text) ?? []
    if (spaces === undefined) throw new Error(`this line of a map does not begin with names: ${text}`)
    while (open.at(-1)!.indent >= spaces.length) open.pop()
    const folder = open.at(-1)!.path
    const paths = names!.match(/\S+/g)!.map((name) => folder + name)
    if (paths[0]!.endsWith('/')) open.push({ indent: spaces.length, path: paths[0]! })
    return paths.map((path) => ({ path, folder, line }))
  })
}

/** A map that opens a folder lists all folders in it. If it lists one of its files, it lists all files too. */
function omissions(entries: readonly Entry[], sources: readonly Source[]): string[] {
  const listed = new Set(entries.map(({ path }) => path))
  const opened = [...new Set(entries.map(({ folder }) => folder))]
  const expected = opened.flatMap((folder) => {
    const listsFiles = entries.some((entry) => entry.folder === folder && entry.path.endsWith('.ts'))
    return sources
      .filter(({ path }) => path.startsWith(folder))
      .map(({ path }) => folder + /^[^/]+\/?/.exec(path.slice(folder.length))![0])
      .filter((path) => listsFiles || path.endsWith('/'))
  })
  return [...new Set(expected)].filter((path) => !listed.has(path))
}

/** Compares only the folders inside one folder of `packages`. */
function upwardImports(entries: readonly Entry[], sources: readonly Source[]): string[] {
  const folders = entries.filter(({ path, folder }) => path.endsWith('/') && folder.startsWith('packages/'))
  return folders.flatMap((own) => {
    const above = folders.filter(({ folder, line }) => folder === own.folder && line < own.line)
    const inside = sources.filter(({ path }) => path.startsWith(own.path) && /^packages\/[^/]+\/src\//.test(path))
    return inside.flatMap((source) =>
      source.imports
        .filter(({ specifier }) => above.some(({ path }) => targetOf(source, specifier).startsWith(path)))
        .map(({ specifier, line }) => `${source.path}:${line} imports ${specifier}, which is above it on its map`),
    )
  })
}

/** @returns a file, or the folder of a package */
function targetOf(source: Source, specifier: string): string {
  if (specifier.startsWith('.')) return posix.join(posix.dirname(source.path), specifier)
  return specifier.replace(/^@troupe\/([^/]+).*/, 'packages/$1/')
}
