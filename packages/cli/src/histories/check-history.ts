import {
  type Checker,
  type CheckOptions,
  type CheckResult,
  convergence,
  counterInterval,
  counterModel,
  type HistoryEvent,
  historyDiagram,
  keyValueModel,
  linearizable,
  lockModel,
  queueModel,
  registerModel,
  sessions,
  setFull,
  setModel,
  versionedSessions,
} from '@troupe/testkit'
import { HistoryError } from '@troupe/testkit/internal'
import { unknown } from '../simulation/options.ts'
import { UsageError } from '../simulation/printer.ts'
import { readTextFile } from '../text-file.ts'
import { nameOf } from './edn.ts'
import { FORMATS, type Format, parseHistory, recognize } from './history-file.ts'

/** The models for linearizability, by name. */
export const MODELS: Readonly<Record<string, (options: CheckOptions) => Checker>> = {
  register: (options) => linearizable(registerModel(), options),
  kv: (options) => linearizable(keyValueModel(), options),
  queue: (options) => linearizable(queueModel(), options),
  lock: (options) => linearizable(lockModel(), options),
  'fenced-lock': (options) => linearizable(lockModel({ fencing: true }), options),
  counter: (options) => linearizable(counterModel(), options),
  set: (options) => linearizable(setModel(), options),
}

/** Checkers of properties that are weaker than linearizability. */
export const CHECKERS: Readonly<Record<string, () => Checker>> = {
  sessions: () => sessions(),
  'versioned-sessions': () => versionedSessions(),
  'set-full': () => setFull(),
  'counter-interval': () => counterInterval(),
  convergence: () => convergence(),
}

/** The options of `check`. */
export interface HistoryOptions {
  /** Name of a model: the history must be linearizable. */
  readonly model?: string | undefined
  /** Name of another checker. */
  readonly checker?: string | undefined
  readonly format?: string | undefined
  readonly maxSteps?: string | undefined
  /** Whether values are `[key, value]`. */
  readonly independent?: boolean | undefined
}

/** The verdict on a history. */
export interface HistoryResult {
  readonly result: CheckResult
  /** Number of operations. */
  readonly operations: number
  /** The reason why an `ok` says nothing about the system under test. */
  readonly warning?: string
}

const NO_RESULT = 'no operation has completed with a result, so there was nothing to check'

/** The model for a format, if none is given. */
const DEFAULT_MODEL: Readonly<Record<Format, string | null>> = { jsonl: null, edn: 'kv', 'jepsen-log': 'register' }

/**
 * Checks a recorded history.
 *
 * @throws {UsageError} for missing or conflicting options
 * @throws {HistoryError | TextFileError} for a file that is not a history
 */
export function checkHistory(path: string, options: HistoryOptions): HistoryResult {
  checkNames(options)
  const text = readTextFile(path)
  const format = FORMATS.find((name) => name === options.format) ?? recognize(text)
  if (format === null) {
    const start = JSON.stringify(text.trimStart().slice(0, 40))
    throw new UsageError(`cannot detect the format of ${path}, which starts with ${start}; specify it with --format`)
  }
  const checker = checkerOf(options, format)
  const events = parseHistory(text, format)
  const history = options.independent ? independent(events) : events
  const operations = countOf(history)
  if (history.length === 0) throw new HistoryError(`${path} contains no operations in the format ${format}`)
  const result = checker.check(history)
  const hasResult = history.some(({ type, error }) => type === 'ok' || (type === 'fail' && error === undefined))
  return { result, operations, ...(result.verdict === 'ok' && !hasResult && { warning: NO_RESULT }) }
}

/** The verdict as text, with a diagram of the conflict. */
export function describe({ result, operations, warning }: HistoryResult): string {
  if (result.verdict === 'ok') return warning === undefined ? 'ok' : `ok, but ${warning}`
  const verdict = `${result.verdict}\n\n${result.message}`
  if (result.verdict === 'unknown') return verdict
  const shown = `${countOf(result.conflict)} of ${operations} operations`
  const diagram = historyDiagram(result.conflict)
  return `${verdict}\n\n${diagram}\n${shown}; time goes to the right, ? is an outcome that nobody knows`
}

/**
 * Splits the values `[key, value]` of Jepsen's multi-key tests.
 *
 * @throws {HistoryError} if an invoke has no key
 */
function independent(history: readonly HistoryEvent[]): HistoryEvent[] {
  return history.map((event, at) => {
    const { value } = event
    if (Array.isArray(value) && value.length === 2) return { ...event, key: nameOf(value[0]), value: value[1] }
    if (event.type !== 'invoke') return event
    throw new HistoryError(
      `event ${at}: with --independent, each value must be [key, value], not ${nameOf(value ?? null)}`,
    )
  })
}

function countOf(history: readonly HistoryEvent[]): number {
  return history.filter(({ type }) => type === 'invoke').length
}

function checkerOf({ model, checker, maxSteps }: HistoryOptions, format: Format): Checker {
  if (checker !== undefined) return CHECKERS[checker]!()
  const name = model ?? DEFAULT_MODEL[format]
  if (name === null) throw new UsageError('specify what to check, with --model or --checker')
  return MODELS[name]!(maxSteps === undefined ? {} : { maxSteps: Number(maxSteps) })
}

function checkNames({ model, checker, format, maxSteps }: HistoryOptions): void {
  if (model !== undefined && checker !== undefined) throw new UsageError('specify --model or --checker, not both')
  if (maxSteps !== undefined && !/^[1-9]\d{0,14}$/.test(maxSteps))
    throw new UsageError(`--max-steps must be a positive integer, not ${maxSteps}`)
  checkName('model', model, Object.keys(MODELS))
  checkName('checker', checker, Object.keys(CHECKERS))
  checkName('format', format, FORMATS)
}

function checkName(what: string, name: string | undefined, names: readonly string[]): void {
  if (name !== undefined && !names.includes(name)) throw new UsageError(unknown(what, name, names))
}
