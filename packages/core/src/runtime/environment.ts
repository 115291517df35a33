type Environment = Readonly<Record<string, string | undefined>>

/** The last line of a name that has swallowed other text. A comment does not match. */
const LAST_NAME = /(?:^|\n)[^\S\n]*(?:export\s+|set\s+|SET\s+|\$env:)?([A-Z][A-Z\d_]*)\s*$/
const SAVE = 'save the file as UTF-8 without a byte-order mark'

/**
 * Finds the variables that `--env-file` and `process.loadEnvFile` have misread. Node makes a byte-order mark part of the next name, and
 * Node 20 does the same with a line of spaces. Such a variable is only reported: if it took effect with an update, a node could
 * start with another folder or secret.
 *
 * @param settings the variables that the caller reads
 * @returns the cause and the way out for each. No line contains a value
 */
export function lostVariables(env: Environment, settings: readonly string[]): string[] {
  return Object.keys(env).flatMap((key) => lostInName(key) ?? lostInValue(key, env, settings) ?? [])
}

function lostInName(key: string): string | null {
  if (key.startsWith('\uFFFD\uFFFD')) return `the .env file has no effect, because it is saved as UTF-16; ${SAVE}`
  const name = LAST_NAME.exec(key)?.[1]
  return name === undefined || name === key ? null : `${name} in the .env file has no effect, because ${causeIn(key)}`
}

function causeIn(key: string): string {
  if (key.includes('\uFEFF')) return `a byte-order mark precedes it; ${SAVE}`
  if (/^\s*\n/.test(key)) return 'a line of spaces or tabs precedes it; empty that line'
  if (key.includes('\n')) return 'an indented comment or a line without "=" precedes it; begin that line with #'
  return 'a tab, a special space or a word is beside its name; write NAME=value'
}

/** Node 24 takes the next line as the value of `KEY= `. Both versions join lines that end with only a CR. */
function lostInValue(key: string, env: Environment, settings: readonly string[]): string | null {
  // npm passes the text of a script, which may begin with an assignment.
  if (key.startsWith('npm_')) return null
  const value = String(env[key])
  const unset = settings.filter((setting) => env[setting] === undefined)
  const next = unset.find((setting) => value.startsWith(`${setting}=`))
  if (next !== undefined)
    return `${next} in the .env file has no effect, because only spaces follow "${key}=" above it; remove them`
  const joined = settings.includes(key) ? unset.find((setting) => value.includes(`${setting}=`)) : undefined
  if (joined === undefined) return null
  return `${joined} has no effect, because it is part of the value of ${key}; close each quote, and end each line with LF or CRLF`
}
