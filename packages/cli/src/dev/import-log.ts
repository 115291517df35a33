/**
 * The program of `troupe dev` appends each file that it imports to a log. A file, unlike a message, survives a crash of the
 * program, and its threads and child processes can write to it too.
 */
import { appendFileSync, statSync } from 'node:fs'
import { createRequire, type ResolveHookSync, registerHooks } from 'node:module'
import { dirname, extname, isAbsolute, join, relative, resolve as resolvePath, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

/** One line of the log, as JSON. */
export interface Imported {
  readonly path: string
  /** The result of {@link versionOf} before the program read the file. */
  readonly version: string | null
}

/** `require` and tsx try these for a path that names no file. */
const EXTENSIONS = ['.js', '.mjs', '.cjs', '.jsx', '.ts', '.mts', '.cts', '.tsx', '.json']

const project = process.cwd()
const logged = new Set<string>()

/** Logs the imports of this thread from now on. */
export function logImports(): void {
  registerHooks({ resolve })
}

/** @returns a string that changes with each save, also with one that replaces the file; null if the path leads to no file */
export function versionOf(path: string): string | null {
  try {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats?.isFile() ? `${stats.ino} ${stats.size} ${stats.mtimeMs}` : null
  } catch {
    // A part of the path is a file, or belongs to another user.
    return null
  }
}

const resolve: ResolveHookSync = (specifier, context, next) => {
  try {
    const resolved = next(specifier, context)
    found(specifier, pathOf(context.parentURL), pathOf(resolved.url))
    return resolved
  } catch (error) {
    missed(specifier, pathOf(context.parentURL), error)
    throw error
  }
}

function found(specifier: string, importer: string | null, file: string | null): void {
  // Node resolves symbolic links, so a package of the workspace is outside of node_modules.
  if (file === null || isInstalled(file)) return
  log(file)
  // The path may be a link that later gets another target, and a manifest may later name another entry point.
  for (const path of placesOf(specifier, importer)) if (versionOf(path) !== null) log(path)
}

/** Logs the files whose creation may repair an import. */
function missed(specifier: string, importer: string | null, error: unknown): void {
  // Installed packages probe for their optional dependencies.
  if (importer !== null && isInstalled(importer)) return
  // Only the error names the entry point of a package that is not built yet.
  const named = /'(.+?)'/.exec(String((error as Error | undefined)?.message))?.[1] ?? ''
  for (const path of [...placesOf(specifier, importer), ...(isAbsolute(named) ? [named] : [])]) {
    log(path)
    if (path.endsWith('.json')) continue
    const stem = EXTENSIONS.includes(extname(path)) ? path.slice(0, -extname(path).length) : path
    for (const extension of EXTENSIONS) {
      log(stem + extension)
      log(join(path, `index${extension}`))
    }
  }
}

/** The path in a specifier, or each place for the manifest of the package that it names. */
function placesOf(specifier: string, importer: string | null): string[] {
  const path = pathOf(specifier) ?? specifier
  if (isAbsolute(path)) return [path]
  if (importer === null) return []
  if (path.startsWith('.')) return [resolvePath(dirname(importer), path)]
  const name = path.split('/', path.startsWith('@') ? 2 : 1)
  const folders = createRequire(importer).resolve.paths(path) ?? []
  return folders.map((folder) => join(folder, ...name, 'package.json'))
}

function pathOf(url: string | undefined): string | null {
  try {
    return fileURLToPath(url ?? '')
  } catch {
    // A built-in module, a data: URL, or no URL.
    return null
  }
}

function isInstalled(path: string): boolean {
  // The project itself may be below such a folder.
  return relative(project, path).split(sep).includes('node_modules')
}

function log(path: string): void {
  const file = process.env.TROUPE_IMPORT_LOG
  if (file === undefined || logged.has(path)) return
  logged.add(path)
  const imported: Imported = { path, version: versionOf(path) }
  try {
    appendFileSync(file, `${JSON.stringify(imported)}\n`)
  } catch (error) {
    // A child process can outlive `troupe dev`, which deletes the log.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
}
