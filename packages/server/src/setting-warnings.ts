/** Finds the settings that a node would not take in the sense that their writer probably meant. Most of these only cause warnings. */

import { TroupeError } from '@troupe/core'
import { editDistance, lostVariables } from '@troupe/core/internal/kernel'

/** Returns the problem of a value that is not empty, and the way out. Null if the value is understood. */
type Check = (value: string, setting: string) => string | null

/** Any string is valid, or `Settings` throws for one that is not. */
const none: Check = () => null

/** All settings of `startServer` and `startNode`. */
const CHECKS = {
  ADVERTISE: none,
  ALLOW_ACTIONS: yesOrNo,
  AWS_ACCESS_KEY_ID: none,
  AWS_REGION: region,
  AWS_SECRET_ACCESS_KEY: none,
  AWS_SESSION_TOKEN: none,
  BACKUP_CRON: none,
  BACKUP_KEEP: none,
  BACKUP_TO: (value, setting) => bucket(value, setting) ?? folder(value, setting),
  CONSOLE_HOST: none,
  CONSOLE_PORT: none,
  CONSOLE_TOKEN: none,
  DATA_FOLDER: folder,
  HOST: none,
  NAME: none,
  NODE_ENV: mode,
  NODE_PORT: none,
  ORIGIN: origins,
  PORT: none,
  REHEARSAL: none,
  KEEP_RELEASE: none,
  ROW_MEMORY_MIB: none,
  SEEDS: none,
  TROUPE_GROUP_READS: yesOrNo,
  TROUPE_SECRET: secrets,
  TROUPE_TLS_CA: none,
  TROUPE_TLS_CERT: none,
  TROUPE_TLS_KEY: none,
  TROUPE_TLS_NAME: none,
  ZONE: none,
} satisfies Record<string, Check>

type Setting = keyof typeof CHECKS

/** A name that is shorter resembles too many variables of other programs. */
const MIN_DISTINCT_LENGTH = 9

/** @returns one line for each problem. No line contains a secret */
export function settingWarnings(env: Readonly<Record<string, string | undefined>>): string[] {
  const given = Object.keys(env).filter((name) => env[name]?.trim() && !/[^\S ]/.test(name))
  const mistakes = (Object.keys(CHECKS) as Setting[]).flatMap((setting) => {
    const value = env[setting]?.trim()
    if (!value) return misspelt(setting, given) ?? []
    return problemOf(setting, value) ?? []
  })
  return [...lostSettings(env), ...mistakes]
}

/** The problem of a value that is not empty, and the way out. Null if the value is understood. */
export function problemOf(setting: Setting, value: string): string | null {
  return quoted(value, setting) ?? CHECKS[setting](value, setting)
}

/** @param settings all that begin with the prefix */
export function prefixWarnings(
  env: Readonly<Record<string, string | undefined>>,
  prefix: string,
  settings: readonly string[],
): string[] {
  const given = Object.keys(env).filter((name) => name.startsWith(prefix) && env[name]?.trim())
  const mistakes = given.flatMap((name) => {
    if (settings.includes(name)) return quoted(env[name]!.trim(), name) ?? []
    return `${JSON.stringify(name)} is not a setting, and has no effect; the settings are ${settings.join(', ')}`
  })
  // `settingWarnings` has the lines about a whole file.
  const lost = lostVariables(env, settings).filter((line) => line.startsWith(prefix))
  return [...lost, ...mistakes]
}

/** A start that fails has no log, so its error names the lost settings, which are a likely cause. */
export function withLostSettings(error: unknown, env: Readonly<Record<string, string | undefined>>): unknown {
  if (!(error instanceof TroupeError)) return error
  const lost = lostSettings(env).filter((line) => !error.message.includes(line))
  if (lost.length === 0) return error
  const message = [error.message, ...lost].join('. ')
  return Object.assign(error, { message, stack: error.stack?.replace(error.message, () => message) })
}

/** The lines of a `.env` file that Node has misread. */
function lostSettings(env: Readonly<Record<string, string | undefined>>): string[] {
  return lostVariables(env, Object.keys(CHECKS))
}

function misspelt(setting: string, given: readonly string[]): string | null {
  if (setting.length < MIN_DISTINCT_LENGTH) return null
  const isSimilar = (name: string): boolean => editDistance(name.toUpperCase(), setting) <= 1
  const name = given.find((name) => isSimilar(name) || name === `TROUPE_${setting}`)
  return name === undefined ? null : `${JSON.stringify(name)} is not a setting, and has no effect; write ${setting}`
}

/** `docker run --env-file` keeps the quotes that a shell removes. */
function quoted(value: string, setting: string): string | null {
  if (!/^(["']).*\1$|^[“„‘].*[”“’]$/s.test(value)) return null
  const example = setting === 'ALLOW_ACTIONS' ? ', as in ALLOW_ACTIONS=yes' : ''
  return `the quotes around the value of ${setting} count as part of it; write it without them${example}`
}

function yesOrNo(value: string, setting: string): string | null {
  if (value === 'yes' || value === 'no') return null
  return `${shown(setting, value)} is not understood, and counts as no; write ${setting}=yes or ${setting}=no`
}

/** Applications have modes of their own, such as `staging`, so only a variant of `development` is a mistake. */
function mode(value: string, setting: string): string | null {
  const lower = value.toLowerCase()
  const isVariant = lower.startsWith('dev') || editDistance(lower, 'development') <= 2
  if (value === 'development' || !isVariant) return null
  return `${shown(setting, value)} is not understood, so errors stay hidden from clients; write ${setting}=development to show them`
}

function region(value: string, setting: string): string | null {
  if (/^[\w-]+$/.test(value)) return null
  return `${shown(setting, value)} is not the code of a region; write one such as ${setting}=eu-west-1`
}

function bucket(value: string, setting: string): string | null {
  // One letter before a colon is a drive of Windows. The value is not shown, because an address can contain a password.
  if (value.includes('://') || !/^[a-z][a-z\d]+:|^[^/]+\.amazonaws\.com(\/|$)/i.test(value)) return null
  return `${setting} counts as a folder of this machine; for a bucket, write ${setting}=https://HOST/BUCKET`
}

function folder(value: string, setting: string): string | null {
  if (value.includes('://')) return null
  if (/\s#/.test(value))
    return `the comment in ${shown(setting, value)} counts as part of the path; give it its own line`
  if (!/^(~|\$\w+|%\w+%)([\\/]|$)|\$\{\w+\}/.test(value)) return null
  return `${shown(setting, value)} was not expanded by a shell, and names another folder; write the full path`
}

function origins(value: string, setting: string): string | null {
  const pattern = value.split(/[\s,]+/).find((address) => address.includes('*'))
  if (pattern === undefined) return null
  return `${shown(setting, pattern)} matches no page, because * is no wildcard; list each origin, separated by commas`
}

/** Other nodes accept the later secrets without their spaces, but this node presents the first one as it is written. */
function secrets(value: string, setting: string): string | null {
  if (!/^[^,]*\s,/.test(value)) return null
  return `the space before the first comma of ${setting} counts as part of the secret; write ${setting}=FIRST,SECOND`
}

function shown(setting: string, value: string): string {
  return `${setting}=${JSON.stringify(value.slice(0, 100))}`
}
