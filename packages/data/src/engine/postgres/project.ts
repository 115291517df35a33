import { existsSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'

/**
 * Names the project of a program, equally on each machine: the `name` of the nearest `package.json` that has one. Without one, the name of
 * the project's folder stands in, as in npm.
 *
 * @param script the main script; the working directory stands in for a missing one
 */
export function projectOf(script: string | undefined): string {
  const folder = script === undefined ? process.cwd() : folderOf(resolve(script))
  // A framework or a test runner starts the program from the project's `node_modules`.
  const [start] = `${folder}${sep}`.split(`${sep}node_modules${sep}`)
  let root: string | undefined
  for (let at = resolve(start || sep); ; at = dirname(at)) {
    const file = join(at, 'package.json')
    const name = nameIn(file)
    if (name !== null) return name
    if (existsSync(file)) root ??= at
    if (at === dirname(at)) return basename(root ?? start!)
  }
}

/** With `node .`, the script is a folder. */
function folderOf(script: string): string {
  return existsSync(script) && statSync(script).isDirectory() ? script : dirname(script)
}

function nameIn(file: string): string | null {
  try {
    const { name } = JSON.parse(readFileSync(file, 'utf8'))
    return typeof name === 'string' ? name : null
  } catch {
    // The file is missing, unreadable or no manifest.
    return null
  }
}
