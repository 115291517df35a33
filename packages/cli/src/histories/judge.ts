import { constants } from 'node:buffer'
import { readFileSync, statSync } from 'node:fs'
import {
  type Checker,
  type CheckOptions,
  type CheckResult,
  convergence,
  counterInterval,
  counterModel,
  HistoryError,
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
import { unknown } from '../simulation/options.ts'
import { UsageError } from '../simulation/printer.ts'
import { FORMATS, type Format, parseHistory, recognize } from './history-file.ts'

/** The models that judge a history, by name. */
export const MODELS: Readonly<Record<string, (options: CheckOptions) => Checker>> = {
  register: (options) => linearizable(registerModel(), options),
  kv: (options) => linearizable(keyValueModel(), options),
  queue: (options) => linearizable(queueModel(), options),
  lock: (options) => linearizable(lockModel(), options),
  'fenced-lock': (options) => linearizable(lockModel({ fencing: true }), options),
  counter: (options) => linearizable(counterModel(), options),
  set: (options) => linearizable(setModel(), options),
}

/** Judges that ask for less than an order of all operations. */
export const CHECKERS: Readonly<Record<string, () => Checker>> = {
  sessions: () => sessions(),
  'versioned-sessions': () => versionedSessions(),
  'set-full': () => setFull(),
  'counter-interval': () => counterInterval(),
  convergence: () => convergence(),
}

/** The checks for a history, as texts of a command. */
export interface JudgeOptions {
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
export interface Judgement {
  readonly result: CheckResult
  /** Number of operations. */
  readonly operations: number
}

/** Formats that are always of one object. */
const USUAL_MODEL: Readonly<Record<Format, string | null>> = { jsonl: null, edn: 'kv', 'jepsen-log': 'register' }

/**
 * Judges a recorded history.
 *
 * @throws {UsageError} for options that say nothing, or too much
 * @throws {HistoryError} for a file that is no history
 */
export function judge(path: string, options: JudgeOptions): Judgement {
  const checker = checkerOf(options)
  const { format } = options
  if (format !== undefined && !isFormat(format)) throw new UsageError(`there is no format called ${format}`)
  const text = readText(path)
  const known = format ?? recognize(text)
  if (known === null) throw new UsageError(`${path} is in no format that is known; name one with --format`)
  const judge = checker ?? usualChecker(known)
  const events = parseHistory(text, known)
  const history = options.independent ? independent(events) : events
  if (history.length === 0) throw new HistoryError('it holds no operation, so there is nothing to judge')
  return { result: judge.check(history), operations: countOf(history) }
}

/** The verdict for people, with a picture of what is illegal. */
export function describe({ result, operations }: Judgement): string {
  if (result.verdict === 'ok') return result.verdict
  const verdict = `${result.verdict}\n\n${result.message}`
  if (result.verdict === 'unknown') return verdict
  const shown = `${countOf(result.conflict)} of ${operations} operations`
  const diagram = historyDiagram(result.conflict)
  return `${verdict}\n\n${diagram}\n${shown}; time goes to the right, ? is an outcome that nobody knows`
}

/**
 * Jepsen's tests of many keys have `[key, value]` where others have the value: takes the two apart.
 *
 * @throws {HistoryError} where an operation begins without a key
 */
function independent(history: readonly HistoryEvent[]): HistoryEvent[] {
  return history.map((event, at) => {
    const { value } = event
    if (Array.isArray(value) && value.length === 2) return { ...event, key: String(value[0]), value: value[1] }
    if (event.type !== 'invoke') return event
    throw new HistoryError(`event ${at}: with --independent a value is [key, value], not ${JSON.stringify(value)}`)
  })
}

function countOf(history: readonly HistoryEvent[]): number {
  return history.filter(({ type }) => type === 'invoke').length
}

function readText(path: string): string {
  const mebibytes = (bytes: number): number => Math.floor(bytes / 2 ** 20)
  const { size } = statSync(path)
  if (size <= constants.MAX_STRING_LENGTH) return readFileSync(path, 'utf8')
  const most = mebibytes(constants.MAX_STRING_LENGTH)
  throw new HistoryError(
    `${path} has ${mebibytes(size)} MiB, and ${most} can be read: check some of its keys at a time`,
  )
}

/** @returns null if neither a model nor a checker is named */
function checkerOf({ model, checker, maxSteps }: JudgeOptions): Checker | null {
  if (model !== undefined && checker !== undefined) throw new UsageError('either a model or a checker')
  if (maxSteps !== undefined && !/^[1-9]\d{0,14}$/.test(maxSteps))
    throw new UsageError(`--max-steps=${maxSteps} is no number`)
  if (checker !== undefined) return named(CHECKERS, 'checker', checker)()
  if (model === undefined) return null
  return named(MODELS, 'model', model)(maxSteps === undefined ? {} : { maxSteps: Number(maxSteps) })
}

function usualChecker(format: Format): Checker {
  const model = USUAL_MODEL[format]
  if (model === null) throw new UsageError('what should it be? name a model or a checker')
  return MODELS[model]!({})
}

function named<T>(all: Readonly<Record<string, T>>, what: string, name: string): T {
  if (Object.hasOwn(all, name)) return all[name]!
  throw new UsageError(unknown(what, name, Object.keys(all)))
}

function isFormat(name: string): name is Format {
  return FORMATS.some((format) => format === name)
}
