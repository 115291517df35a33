type Environment = Readonly<Record<string, string | undefined>>

const SAVE = 'save the file as UTF-8 without a byte-order mark'
const MARK = `a byte-order mark precedes it; ${SAVE}`

/** The forms that Node misreads in a text without a byte-order mark, each with its repair. */
const MISREAD = [
  { form: /\r(?!\n)/g, repair: '\n', cause: 'lines end with only a CR; end each line with LF or CRLF' },
  { form: /=[ \t]+$/gm, repair: '=', cause: 'only spaces follow the "=" above it; remove them' },
] as const

/**
 * Finds the settings that Node has lost when it read the files of `--env-file`, or the default file of `process.loadEnvFile`. They are
 * only reported, because the program may not have loaded that default file.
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
  // This one shows in the environment, so it is found in a file of any name.
  const marked = unset.filter((setting) => env[`\uFEFF${setting}`] !== undefined)
  const others = unset.filter((setting) => !marked.includes(setting))
  return [
    ...marked.map((setting) => `${setting} in the .env file has no effect, because ${MARK}`),
    ...[...new Set([...named, '.env'])].flatMap((file) => lostInFile(file, others)),
  ]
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
  let text: string
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    return [`Node misreads ${file}, because it is not UTF-8, but perhaps UTF-16; ${SAVE}`]
  }
  if (text.includes('\0')) return [`Node misreads ${file}, because it has a NUL character, as UTF-16 does; ${SAVE}`]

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
  return lines
}
