type Environment = Readonly<Record<string, string | undefined>>

const SAVE = 'save the file as UTF-8 without a byte-order mark'
const MARK = `a byte-order mark precedes it; ${SAVE}`

/** The forms that Node misreads in a text without a byte-order mark, each with its repair. */
const MISREAD = [
  { form: /\r(?!\n)/g, repair: '\n', cause: 'lines end with only a CR; end each line with LF or CRLF' },
  { form: /=[ \t]+$/gm, repair: '=', cause: 'only spaces follow the "=" above it; remove them' },
] as const

/**
 * Finds the settings that Node has lost when it read the files of `--env-file`, or the default file of `process.loadEnvFile`. Their
 * values are not applied, because the program may not have loaded that default file.
 *
 * @param settings the variables that the caller reads
 * @param flags the arguments of Node
 * @returns the cause and the way out for each. No line contains a value
 */
export function lostVariables(
  env: Environment,
  settings: readonly string[],
  flags: readonly string[] = process.execArgv,
): string[] {
  const unset = settings.filter((setting) => env[setting] === undefined)
  const named = flags.flatMap((flag, i) => {
    const match = /^--env-file(?:-if-exists)?(?:=(.*))?$/.exec(flag)
    return match === null ? [] : (match[1] ?? flags[i + 1] ?? [])
  })
  const causes = new Map(settings.map((setting) => [setting, causeIn(env, setting)]))
  const others = unset.filter((setting) => causes.get(setting) === null)
  return [
    ...[...causes].flatMap(([setting, cause]) => (cause === null ? [] : `${setting} in the .env file ${cause}`)),
    ...[...new Set([...named, '.env'])].flatMap((file) => lostInFile(file, others)),
  ]
}

/** These mistakes show in the environment, so they are found in a file of any name. @returns null if there is none */
function causeIn(env: Environment, setting: string): string | null {
  if (env[setting]?.includes('\uFFFD')) return `has a wrong value, because that is not UTF-8; ${SAVE}`
  if (env[setting] !== undefined) return null
  // As in `set NAME=` or `$env:NAME=`.
  const name = Object.keys(env).find((key) => key.trim().split(/[\s:]/).at(-1) === setting)
  if (name === undefined) return null
  return `has no effect, because ${name.includes('\uFEFF') ? MARK : 'a word or a special space is beside its name; write NAME=value'}`
}

function lostInFile(file: string, unset: readonly string[]): string[] {
  // Pages import this module too.
  const { readFileSync, statSync } = process.getBuiltinModule('node:fs')
  const { parseEnv } = process.getBuiltinModule('node:util')
  let bytes: Buffer
  try {
    // A secret manager may provide a named pipe, and a second read of that would block.
    if (!statSync(file).isFile()) return []
    bytes = readFileSync(file)
  } catch {
    // Node has not read that file either.
    return []
  }
  let text = new TextDecoder().decode(bytes)
  if (text.includes('\0')) {
    const isMeant = unset.some((setting) => new RegExp(`\\b${setting}\\s*=`).test(text.replaceAll('\0', '')))
    return isMeant ? [`Node misreads ${file}, because it has a NUL character, as UTF-16 does; ${SAVE}`] : []
  }

  const asNodeReads = parseEnv(bytes.toString())
  const lost = new Set(unset.filter((setting) => asNodeReads[setting] === undefined))
  const foundIn = (repaired: string, cause: string): string[] =>
    Object.keys(parseEnv(repaired))
      .filter((name) => lost.delete(name))
      .map((name) => `${name} in ${file} has no effect, because ${cause}`)
  const lines = foundIn(text, MARK)
  for (const { form, repair, cause } of MISREAD) {
    text = text.replace(form, repair)
    lines.push(...foundIn(text, cause))
  }
  const cause = 'its line has no "=", or a quote above it is not closed; write NAME=value'
  for (const name of lost)
    if (new RegExp(`^[ \\t]*${name}[ \\t]*[ \\t:=＝][ \\t]*\\S`, 'm').test(text))
      lines.push(`${name} in ${file} has no effect, because ${cause}`)
  return lines
}
