/**
 * Names the project of a program, equally on each machine: the `name` of the nearest `package.json` that has one. Without one, the name of
 * the project's folder stands in, as in npm.
 *
 * @param script default: the main script, or else the working directory
 */
export function projectOf(script: string = process.argv[1] ?? '.'): string {
  const { existsSync, statSync } = process.getBuiltinModule('node:fs')
  const { basename, dirname, join, resolve, sep } = process.getBuiltinModule('node:path')
  // With `node .`, the script is a folder.
  const isFolder = existsSync(script) && statSync(script).isDirectory()
  const folder = resolve(isFolder ? script : dirname(script))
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

function nameIn(file: string): string | null {
  try {
    const { name } = JSON.parse(process.getBuiltinModule('node:fs').readFileSync(file, 'utf8'))
    return typeof name === 'string' ? name : null
  } catch {
    // The file is missing, unreadable or no manifest.
    return null
  }
}
