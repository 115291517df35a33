import { checkDiskChanges } from '../simulation/disk/disk-model.ts'
import { MISTAKES } from './fault-options.ts'

type Check = (value: unknown) => boolean
type Fields = Readonly<Record<string, Check>>

const isName: Check = (value) => typeof value === 'string' && value !== ''
const isNumber: Check = (value) => Number.isFinite(value)
const isTime: Check = (value) => Number.isFinite(value) && Number(value) >= 0
const isNames: Check = (value) => Array.isArray(value) && value.every(isName)
const isGroups: Check = (value) =>
  Array.isArray(value) && value.every(isNames) && new Set(value.flat()).size === value.flat().length
const isObject: Check = (value) => typeof value === 'object' && value !== null && !Array.isArray(value)
const isDiskChange: Check = (value) => isObject(value) && passes(() => checkDiskChanges('disk', value as object))
const isCount: Check = (value) => Number.isSafeInteger(value) && Number(value) >= 0
const maybe =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value)

const NODE: Fields = { node: isName }
const LINK: Fields = { from: isName, to: isName }

/**
 * Fields of each operation besides `atMs`. A map, so that inherited properties of an object do not count as operations.
 */
const OPERATIONS: ReadonlyMap<unknown, Fields> = new Map<unknown, Fields>([
  ...['crash', 'wipe', 'start', 'pause', 'resume'].map((op) => [op, NODE] as const),
  ...['cut', 'restore', 'clog', 'unclog', 'hold', 'release', 'reset'].map((op) => [op, LINK] as const),
  ['upgrade', { ...NODE, version: isName }],
  ['partition', { groups: isGroups, oneWay: maybe((value) => typeof value === 'boolean') }],
  ['heal', {}],
  ['shape', { ...LINK, bytesPerSecond: maybe((value) => isCount(value) && value !== 0), delayMs: maybe(isTime) }],
  ['clock', { ...NODE, stepMs: maybe(isNumber), driftPpm: maybe((ppm) => isNumber(ppm) && Number(ppm) > -1_000_000) }],
  ['slow', { ...NODE, turnMs: isTime }],
  ['fuzz', { ...NODE, seed: isCount, frames: isCount, messages: maybe(isNames) }],
  ['disk', { ...NODE, changes: isDiskChange }],
  ...['stop', 'undo', 'copy-folder'].map((op) => [op, NODE] as const),
  ['mistake', { ...NODE, kind: (value) => MISTAKES.some((kind) => kind === value), seed: isCount }],
  ['procedure', { name: isName }],
])

const FAULTS: ReadonlySet<unknown> = new Set(['drop', 'duplicate', 'corrupt', 'delay'])

/** Whether a check passes, where a failed one throws. */
export function passes(check: () => void): boolean {
  try {
    check()
    return true
  } catch {
    return false
  }
}

/** Explains why a value, such as one from a file, is not a valid `NemesisOperation`. Returns null if it is. */
export function nemesisProblem(value: unknown): string | null {
  if (!isObject(value)) return 'each fault must be { atMs, op, ... }'
  const { atMs, op, ...rest } = value as Readonly<Record<string, unknown>>
  if (!isTime(atMs)) return 'atMs must be a time in ms'
  const fields = OPERATIONS.get(op)
  if (fields === undefined) return `op must be one of ${[...OPERATIONS.keys()].join(', ')}`
  const unknown = Object.keys(rest).find((field) => !Object.hasOwn(fields, field))
  if (unknown !== undefined)
    return `${String(op)} has no field "${unknown}" (its fields: ${Object.keys(fields).join(', ') || 'none'})`
  const wrong = Object.entries(fields).find(([field, check]) => !check(rest[field]))
  return wrong === undefined ? null : `${String(op)} needs a valid "${wrong[0]}"`
}

export function isNemesisOperation(value: unknown): boolean {
  return nemesisProblem(value) === null
}

/** Whether a value is a `MessageFault`. */
export function isMessageFault(value: unknown): boolean {
  if (!isObject(value)) return false
  const { link, n, fault, delayMs } = value as Readonly<Record<string, unknown>>
  return isName(link) && isCount(n) && FAULTS.has(fault) && maybe(isTime)(delayMs)
}
