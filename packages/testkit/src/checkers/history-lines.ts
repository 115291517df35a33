import { asWritten, fromJson, toJson } from '../json.ts'
import { closedIntervals } from './closed-intervals.ts'
import { type HistoryEvent, isNote } from './history.ts'
import { HistoryError } from './history-error.ts'

/** Process of fault injection in Jepsen's histories. Its lines are not operations. */
const NEMESIS = 'nemesis'

/** The current format. Any line may state the format of the file; the default is this one. */
const FORMAT = 1

const TYPES: readonly unknown[] = ['invoke', 'ok', 'fail', 'info']

/** A parsed event, and the number of its line, from 1. */
type NumberedRecord = readonly [line: number, record: unknown]

/**
 * Reads a history from JSON lines, `{i, t, process, type, f, key?, value, error?}`, which is the format of Jepsen:
 *
 * - `i` is the index and must increase. `t` is the time in ms. Lines with `t` and without `i` are ordered by time, and
 *   equal times count as concurrent (`closedIntervals`). Otherwise the order of the lines counts.
 * - `process` is a number or a string. It does nothing after its first `info`. Lines of the process `nemesis` are left
 *   out.
 * - `key` is a string or a number. Other members and empty lines are ignored.
 * - An integer that a number would round is read as a bigint. If a `t` is that large, times count from the first line.
 *
 * @param source the text, or the events of another format with the numbers of their lines
 * @throws {HistoryError} with the number of the line, from 1, and the problem
 */
export function readHistory(source: string | Iterable<NumberedRecord>): HistoryEvent[] {
  const lines = Array.from(typeof source === 'string' ? recordsOf(source) : source, (record) => new Line(...record))
  const origin = originOf(lines)
  const lineOf = new Map<HistoryEvent, number>()
  let lastIndex: number | null | undefined
  for (const line of lines) {
    const { i, event } = line.read(origin)
    if (lastIndex !== undefined && (lastIndex === null) !== (i === null))
      throw wrong(line.number, 'either all lines must have "i", or none')
    if (typeof lastIndex === 'number' && i! <= lastIndex)
      throw wrong(line.number, `"i" must increase, but ${i} follows ${lastIndex}`)
    lastIndex = i
    if (event.process !== NEMESIS) lineOf.set(event, line.number)
  }
  const events = [...lineOf.keys()]
  const history = lastIndex === null ? closedIntervals(events) : events
  checkProcesses(history, lineOf)
  return history
}

/**
 * Writes a history as JSON lines for `readHistory`. A process that continues after an `info` gets a new name: `c1`
 * becomes `c1/2`. Sets become lists, maps lists of pairs, and big integers texts.
 *
 * @throws {HistoryError} when a value cannot be written as JSON
 */
export function writeHistory(history: readonly HistoryEvent[]): string {
  const incarnations = new Map<number | string, number>()
  return history
    .map(({ process, type, f, key, value, error, at }, i) => {
      const incarnation = incarnations.get(process) ?? 1
      if (type === 'info' && !isNote({ process })) incarnations.set(process, incarnation + 1)
      const name = incarnation === 1 ? process : `${process}/${incarnation}`
      try {
        return `${toJson({ i, t: at, process: name, type, f, key, value, error })}\n`
      } catch (cause) {
        throw new HistoryError(`event ${i}: its value cannot be written as JSON`, { cause })
      }
    })
    .join('')
}

function wrong(line: number, what: string): HistoryError {
  return new HistoryError(`line ${line}: ${what}`)
}

function* recordsOf(text: string): Generator<NumberedRecord> {
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    // `trim` removes a byte-order mark too.
    const json = line.trim()
    if (json === '') continue
    if (json.includes('\0'))
      throw wrong(at + 1, 'it contains a NUL character, so the file is UTF-16 or corrupt; save it as UTF-8')
    if (json.startsWith('['))
      throw wrong(at + 1, "expected an object, but got an array; `jq -c '.[]'` prints one event per line")
    try {
      yield [at + 1, fromJson(json)]
    } catch (cause) {
      const problem = `invalid JSON: ${(cause as Error).message}; a history has one object per line`
      throw new HistoryError(`line ${at + 1}: ${problem}`, { cause })
    }
  }
}

/** The time to subtract from all others, so that times in ns since 1970 keep their order as numbers. Null if they do anyway. */
function originOf(lines: readonly Line[]): bigint | null {
  const times = lines.flatMap(({ time }) => time ?? [])
  return times.some((time) => typeof time === 'bigint') ? integerOf(times[0]!) : null
}

function integerOf(time: number | bigint): bigint {
  return BigInt(asWritten(typeof time === 'number' ? Math.round(time) : time))
}

/** Validates one event. Its errors name the line. */
class Line {
  readonly number: number
  readonly #members: Readonly<Record<string, unknown>>

  constructor(number: number, record: unknown) {
    this.number = number
    if (typeof record !== 'object' || record === null) throw wrong(number, 'the event is not an object')
    this.#members = record as Readonly<Record<string, unknown>>
  }

  get time(): number | bigint | undefined {
    return this.#member('t', 'a number of ms', isNumber) as number | bigint | undefined
  }

  read(origin: bigint | null): { readonly i: number | null; readonly event: HistoryEvent } {
    const { value, format } = this.#members
    if (typeof format === 'number' && format > FORMAT)
      throw wrong(
        this.number,
        `the history was written by a newer version of Troupe (format ${format}); read the history with that version`,
      )
    const i = this.#member('i', 'an integer', Number.isSafeInteger) as number | undefined
    const { time } = this
    const process = this.#member('process', 'a number or a string', isName, true) as number | bigint | string
    const type = this.#member('type', TYPES.join(', '), (type) => TYPES.includes(type), true) as HistoryEvent['type']
    const f = this.#member('f', 'a string', isText, true) as string
    const key = this.#member('key', 'a string or a number', isName) as number | bigint | string | undefined
    const error = this.#member('error', 'a string', isText) as string | undefined
    const event: HistoryEvent = {
      process: typeof process === 'bigint' ? String(process) : process,
      type,
      f,
      ...(key === undefined ? {} : { key: String(key) }),
      ...(value === undefined ? {} : { value }),
      ...(error === undefined ? {} : { error }),
      ...(time === undefined ? {} : { at: Number(origin === null ? time : integerOf(time) - origin) }),
    }
    return { i: i ?? null, event }
  }

  #member(name: string, form: string, fits: (value: unknown) => boolean, isNeeded = false): unknown {
    const value = this.#members[name] ?? undefined
    if (value === undefined && !isNeeded) return undefined
    if (value === undefined) throw wrong(this.number, `"${name}" is missing`)
    if (!fits(value)) throw wrong(this.number, `"${name}" is ${toJson(value)}, which is not ${form}`)
    return value
  }
}

function isText(value: unknown): boolean {
  return typeof value === 'string' && value !== ''
}

function isName(value: unknown): boolean {
  return typeof value === 'string' || isNumber(value)
}

function isNumber(value: unknown): boolean {
  return typeof value === 'bigint' || Number.isFinite(value)
}

/** Checks that each process alternates between invokes and ends, until its first `info`. */
function checkProcesses(history: readonly HistoryEvent[], lineOf: ReadonlyMap<HistoryEvent, number>): void {
  const last = new Map<number | string, HistoryEvent>()
  for (const event of history) {
    const { process, type, f } = event
    if (isNote(event)) continue
    const before = last.get(process)
    const line = lineOf.get(event)!
    if (before?.type === 'info')
      throw wrong(line, `process ${process} cannot continue after its info result in line ${lineOf.get(before)}`)
    if (type === 'invoke' && before?.type === 'invoke')
      throw wrong(
        line,
        `process ${process} invokes an operation while the one from line ${lineOf.get(before)} is pending`,
      )
    if (type !== 'invoke' && before?.type !== 'invoke')
      throw wrong(line, `process ${process} completes an operation that it has not invoked`)
    if (type !== 'invoke' && before?.f !== f)
      throw wrong(
        line,
        `process ${process} completes ${f}, but its pending operation is ${before?.f} in line ${lineOf.get(before!)}`,
      )
    last.set(process, event)
  }
}
