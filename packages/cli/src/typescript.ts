import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { CALLED_WRONGLY, CommandError } from './terminal.ts'
import { utf16Of } from './text-file.ts'

/**
 * Options that let a new process run a file of a user's project: those of this process, and tsx for TypeScript if the
 * project has it. Node 22.18 and later do not need it.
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

function checkEncoding(path: string): void {
  if (utf16Of(readFileSync(path)) === null) return
  throw new CommandError(`${path} is UTF-16, which Node cannot run. Save it as UTF-8.`, CALLED_WRONGLY)
}

function isTypeScript(path: string): boolean {
  return /\.[cm]?tsx?$/.test(path)
}

/** @returns the project's tsx; null if Node runs TypeScript itself */
function loaderOf(path: string): string | null {
  try {
    return pathToFileURL(createRequire(path).resolve('tsx')).href
  } catch {
    if (Reflect.get(process.features, 'typescript')) return null
    throw new CommandError(
      `Node ${process.versions.node} cannot run TypeScript without a loader. Run "npm install --save-dev tsx", or use Node 26 without --no-strip-types.`,
      CALLED_WRONGLY,
    )
  }
}
