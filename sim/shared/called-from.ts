import { isAbsolute, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { quoted } from '../../packages/cli/src/simulation/printer.ts'

const root = fileURLToPath(new URL('../..', import.meta.url)).replace(/[/\\]$/, '')

/**
 * Returns the folder in which the user ran the command. npm changes to the project's folder, and keeps the first one in
 * `INIT_CWD`.
 */
export function calledFrom(): string {
  return process.env.INIT_CWD ?? process.cwd()
}

/** Returns the command that runs `npm run sim` from a folder. Outside of the project npm needs `--prefix`. */
export function simFrom(folder: string): string {
  const way = relative(root, folder)
  const isInside = !isAbsolute(way) && !/^\.\.(?:[/\\]|$)/.test(way)
  return isInside ? 'npm run sim --' : `npm --prefix ${quoted(root)} run sim --`
}
