/**
 * Finds the mistakes that stop a start: a node would serve an empty store, make no backups, or run a rehearsal for real. The
 * environment also has the variables of other programs, so a misspelt name counts only with a value that suits the setting.
 */
import { editDistance, lostVariables } from '@troupe/core/internal/kernel'
import { problemOf } from './setting-warnings.ts'

type Environment = Readonly<Record<string, string | undefined>>

interface Likeness {
  /** Whether a variable is meant for the setting, if one letter of its name is wrong. */
  readonly suits: (value: string, letters: string) => boolean
  /** The values with which even two wrong letters count. */
  readonly typical: RegExp | null
}

const PLACE = /^([./\\~]|[a-z]:[\\/]|https?:\/\/)/i
const YES = /^(yes|y|true|on|1)$/i
const FLAG_OR_NUMBER = /^(yes|no|true|false|on|off|\d+)$/i

const LIKENESS = {
  DATA_FOLDER: { suits: (value, letters) => !FLAG_OR_NUMBER.test(value) && letters.includes('F'), typical: PLACE },
  // Many names differ only in the last word, such as `BACKUP_TZ`.
  BACKUP_TO: {
    suits: (value, letters) => PLACE.test(value) || (!FLAG_OR_NUMBER.test(value) && /(T[O0]?|OT)$/.test(letters)),
    typical: PLACE,
  },
  REHEARSAL: { suits: (value) => YES.test(value), typical: /^yes$/i },
  SEEDS: { suits: (value, letters) => /^wss?:\/\//.test(value) && letters.startsWith('S'), typical: null },
} satisfies Record<string, Likeness>

export type VitalSetting = keyof typeof LIKENESS

/** @returns the cause and the way out; null if the setting is right, or absent on purpose */
export function mistakeIn(env: Environment, setting: VitalSetting): string | null {
  const [lost] = lostVariables(env, [setting])
  if (lost !== undefined) return lost
  const value = env[setting]?.trim()
  if (value !== undefined) return value === '' ? null : problemOf(setting, value)
  const name = Object.keys(env).find((name) => isMeantFor(setting, name, env[name] ?? ''))
  if (name === undefined) return null
  return `${JSON.stringify(name)} is not a setting; write ${setting}, or if that variable is your own, set ${setting} too, even if to nothing`
}

function isMeantFor(setting: VitalSetting, name: string, text: string): boolean {
  const value = text.trim().replace(/^["']|["']$/g, '')
  const letters = lettersOf(name).replace(/^TROUPE/, '')
  const right = lettersOf(setting)
  if (value === '' || Math.abs(letters.length - right.length) > 2) return false
  const { suits, typical }: Likeness = LIKENESS[setting]
  const distance = editDistance(letters, right)
  const isSwap = distance === 2 && [...letters].sort().join() === [...right].sort().join()
  const hasSameEnds = letters[0] === right[0] && letters.at(-1) === right.at(-1)
  const isClose = distance <= 1 || isSwap || (distance === 2 && hasSameEnds && typical?.test(value) === true)
  return isClose && suits(value, letters)
}

function lettersOf(name: string): string {
  return name.toUpperCase().replace(/[^A-Z\d]/g, '')
}
