import { TroupeError } from '@troupe/core'
import { checkLinkModel } from '@troupe/transport-memory/internal'
import { toJson } from '../json.ts'
import { isMessageFault, nemesisProblem, passes } from '../nemesis/check-nemesis.ts'
import type { Run, SimulateOptions } from '../simulation/run.ts'
import type { Scenario } from '../simulation/scenario.ts'
import { simulate } from '../simulation/simulate.ts'
import type { Violation } from '../simulation/violation.ts'
import { type Plan, planOf } from './plan.ts'
import { parseSeed } from './seeds.ts'

/** A run with a violation, as data: the content of `repro.json`. The same code repeats the run exactly. */
export interface Repro extends Plan {
  readonly format: 1
  /** Name of the scenario. */
  readonly scenario: string
  /** File of the scenario, relative to the folder of `repro.json`. Absent for scenarios known by name. */
  readonly file?: string
  readonly seed: string
  readonly violation: Violation
  /** Hash of the whole run. A different hash means a different run. */
  readonly hash: string
}

/** A text is not a valid `repro.json`. */
export class ReproFormatError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ReproFormatError')
  override readonly name = 'ReproFormatError'
  readonly code = 'REPRO_FORMAT'

  constructor(problem: string, options?: ErrorOptions) {
    super(`not a valid repro.json: ${problem}`, options)
  }
}

/** Writes the text of `repro.json`: indented, one line for each fault. */
export function formatRepro(repro: Repro): string {
  const lines = Object.entries(repro).map(([key, value]) => {
    const text = isLong(value) ? `[\n    ${value.map((item) => toJson(item)).join(',\n    ')}\n  ]` : undefined
    return `  ${JSON.stringify(key)}: ${text ?? toJson(value)}`
  })
  return `{\n${lines.join(',\n')}\n}\n`
}

function isLong(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && value.length > 0
}

/** Reads the output of `formatRepro`, which may have been edited by hand. */
export function parseRepro(text: string): Repro {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (cause) {
    throw new ReproFormatError(Error.isError(cause) ? cause.message : String(cause), { cause })
  }
  checkRepro(value)
  return value
}

function checkRepro(value: unknown): asserts value is Repro {
  if (!isObject(value)) throw new ReproFormatError('the top-level value must be an object')
  if (Number(value.format) > 1)
    throw new ReproFormatError(
      `the file was written by a newer version of Troupe (format ${value.format}); replay the file with that version`,
    )
  if (value.format !== 1) throw new ReproFormatError(`format must be 1, got ${JSON.stringify(value.format)}`)
  for (const [field, expected, holds] of FIELDS) {
    if (!holds(value[field])) throw new ReproFormatError(`${field} must be ${expected}, got ${short(value[field])}`)
  }
  // An unknown fault would do nothing, and the bug would seem fixed.
  for (const item of value.nemesis as readonly unknown[]) {
    const problem = nemesisProblem(item)
    if (problem !== null) throw new ReproFormatError(`nemesis: ${problem}, got ${short(item)}`)
  }
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0
const isText = (value: unknown): boolean => typeof value === 'string' && value !== ''
/** More nodes or clients are a mistake, and would exhaust the memory. */
const isFew = (value: unknown): boolean => isCount(value) && Number(value) <= 1_000
const isLinkModel = (value: unknown): boolean => isObject(value) && passes(() => checkLinkModel(value))
const isDuration = (value: unknown): boolean => isCount(value) && value !== 0

const FIELDS: readonly (readonly [field: string, expected: string, holds: (value: unknown) => boolean])[] = [
  ['scenario', 'a name', isText],
  ['file', 'a path', (value) => value === undefined || isText(value)],
  ['seed', 'a string', isText],
  ['nodes', 'a number from 1 to 1,000', (value) => isFew(value) && value !== 0],
  ['clients', 'a number up to 1,000', isFew],
  ['operations', 'a number', isCount],
  ['leftOut', 'a list of numbers', (value) => value === undefined || (Array.isArray(value) && value.every(isCount))],
  ['durationMs', 'a positive integer', isDuration],
  ['mode', 'fifo or explore', (value) => value === 'fifo' || value === 'explore'],
  ['network', 'a link model', (value) => value === undefined || isLinkModel(value)],
  ['nemesis', 'a list of { atMs, op, ... }', Array.isArray],
  ['messageFaults', 'a list of { link, n, fault }', (value) => Array.isArray(value) && value.every(isMessageFault)],
  ['violation', '{ kind, name, ... }', (value) => isObject(value) && isText(value.kind) && isText(value.name)],
  ['hash', '16 hexadecimal digits', (value) => typeof value === 'string' && /^[0-9a-f]{16}$/.test(value)],
]

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function short(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing'
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

/** Limits for repeating a run that shows the given violation. A shorter limit than the original could cut off a turn that ends. */
export function limitsFor({
  turnLimitMs,
}: Pick<Violation, 'name' | 'turnLimitMs'>): Pick<SimulateOptions, 'turnLimitMs'> {
  return turnLimitMs === undefined ? {} : { turnLimitMs }
}

/** Options of `simulate` for a plan, with the scenario and the seed it was made with. */
export function simulateOptions(scenario: Scenario, seed: string, plan: Plan): SimulateOptions {
  const { network, ...rest } = planOf(plan)
  return { ...rest, seed: parseSeed(seed), scenario: network === undefined ? scenario : { ...scenario, network } }
}

/**
 * Runs a `repro.json` again, and records all events for timelines and diagrams. The same code gives the same `hash`.
 *
 * @param scenario the scenario it was made with
 */
export function replay(repro: Repro, scenario: Scenario): Promise<Run> {
  return simulate({ ...simulateOptions(scenario, repro.seed, repro), ...limitsFor(repro.violation), record: true })
}

/** Finds the run's violation of the same class (kind and name). */
export function shows(run: Run, { kind, name }: Violation): Violation | undefined {
  return run.violations.find((violation) => violation.kind === kind && violation.name === name)
}
