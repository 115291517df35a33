import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { CALLED_WRONGLY, CommandError } from './terminal.ts'
import { readTextFile } from './text-file.ts'

/**
 * Options that let a new process run a file of a user's project: those of this process, and tsx for TypeScript if the
 * project has it.
 *
 * @throws {CommandError} if the file cannot be run here
 */
export function typescriptOptions(path: string): readonly string[] {
  checkEncoding(path)
  if (!isTypeScript(path)) return process.execArgv
  const loader = loaderOf(path)
  if (loader === null) return [...process.execArgv, '--disable-warning=ExperimentalWarning']
  return [...process.execArgv, `--import=${loader}`]
}

/**
 * Imports a file of a user's project into this process.
 *
 * @returns its exports
 * @throws {CommandError} if the file cannot be run here
 */
export async function importFile(path: string): Promise<Readonly<Record<string, unknown>>> {
  checkEncoding(path)
  const loader = isTypeScript(path) ? loaderOf(path) : null
  // As `node --import=tsx` does: for modules of both kinds, as not every project has "type": "module".
  if (loader !== null) await import(loader)
  const exported = await import(pathToFileURL(path).href)
  // A CommonJS module may have all its exports in `default`.
  return typeof exported.default === 'object' ? { ...exported.default, ...exported } : exported
}

/** Node would report only a syntax error for a file in another encoding. */
function checkEncoding(path: string): void {
  readTextFile(path)
}

function isTypeScript(path: string): boolean {
  return /\.[cm]?tsx?$/.test(path)
}

/** @returns the project's tsx; null if Node runs TypeScript itself */
function loaderOf(path: string): string | null {
  try {
    return pathToFileURL(createRequire(path).resolve('tsx')).href
  } catch {
    if (process.features.typescript) return null
    throw new CommandError(
      'Type stripping is off. Run Node without --no-strip-types, or run "npm install --save-dev tsx".',
      CALLED_WRONGLY,
    )
  }
}
