import { availableParallelism } from 'node:os'
import { UnknownOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { parseSeed } from '@troupe/testkit/internal'
import { UsageError } from './printer.ts'

/** How scenarios are run. */
export interface SimulationOptions {
  readonly seeds: number
  readonly from: number | string
  readonly jobs: number
  readonly mode: 'fifo' | 'explore'
  readonly shrinkMs: number
  /** Null for the default folder. */
  readonly out: string | null
  readonly html: string | null
  readonly json: boolean
}

/** The form of an option's value, and its description. */
export type Form = readonly [form: RegExp, expected: string]

const COUNT = /^[1-9]\d{0,8}$/
export const SIMULATION_FORMS: ReadonlyMap<string, Form> = new Map([
  ['seeds', [COUNT, 'a positive integer']],
  ['from', [/./, 'a number or a string']],
  ['jobs', [COUNT, 'a positive integer']],
  ['mode', [/^(?:explore|fifo)$/, 'explore or fifo']],
  ['shrink', [/^\d{1,6}$/, 'a number of seconds']],
  ['out', [/./, 'a folder']],
  ['html', [/./, 'a file']],
  ['json', [/^$/, 'given without a value']],
])

/** @throws {UsageError} unless the value has the form */
export function checkValue(name: string, value: string, [form, expected]: Form): void {
  if (!form.test(value)) throw new UsageError(`--${name} must be ${expected}${value === '' ? '' : `, not ${value}`}`)
}

/** @param values validated option values by name */
export function simulationOptions(values: ReadonlyMap<string, string>): SimulationOptions {
  return {
    seeds: Number(values.get('seeds') ?? 100),
    from: parseSeed(values.get('from') ?? '0'),
    jobs: Number(values.get('jobs') ?? availableParallelism()),
    mode: values.get('mode') === 'fifo' ? 'fifo' : 'explore',
    shrinkMs: Number(values.get('shrink') ?? 60) * 1_000,
    out: values.get('out') ?? null,
    html: values.get('html') ?? null,
    json: values.has('json'),
  }
}

/** `unknown scenario countr; did you mean counter?` */
export function unknown(what: string, word: string, names: readonly string[], prefix = ''): string {
  const meant = nearest(word, names)
  const hint = meant === null ? `known: ${names.join(', ')}` : `did you mean ${prefix}${meant}?`
  return `unknown ${what} ${prefix}${word}; ${hint}`
}

function nearest(word: string, names: readonly string[]): string | null {
  try {
    // Options of the packages are checked in the same way.
    checkOptions('', { [word]: 0 }, Object.fromEntries(names.map((name) => [name, is.anything])))
    return null
  } catch (error) {
    return error instanceof UnknownOptionError ? error.suggestion : null
  }
}
