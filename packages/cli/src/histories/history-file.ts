import { stripVTControlCharacters } from 'node:util'
import { type HistoryEvent, readHistory } from '@troupe/testkit'
import { HistoryError } from '@troupe/testkit/internal'
import { nameOf, readEdn } from './edn.ts'

/** The formats of a history: JSON lines, EDN as Jepsen and Knossos write it, and the log of Jepsen. */
export const FORMATS = ['jsonl', 'edn', 'jepsen-log'] as const

export type Format = (typeof FORMATS)[number]

type NumberedRecord = readonly [line: number, record: unknown]

/** The columns `:TYPE :F` of an operation in a log. */
const OPERATION = /\s:(invoke|ok|fail|info)[^\S\n]+:(\S+)/
/** The columns before them: `INFO  jepsen.util - PROCESS` in `jepsen.log`, or only `PROCESS` in `history.txt`. */
const PROCESS = /(?:^|\bjepsen\.(?:util|print)(?: -|:)?\s)\s*:?([^\s:]+)\s*$/
/** The text after the name of the logger that prints operations. */
const LOGGED = /\bjepsen\.(?:util|print)(?: -|:)?(?: |$)(.*)/s
/** The start of an operation that is truncated, wrapped or misspelled. */
const BROKEN = /^(?:\d+(?: :| (?:invoke|ok|fail|info) :)|(?!:?nemesis )\S+ :(?:invoke|ok|fail|info)(?: |$))/i
/** The start of an operation in EDN. */
const OPERATION_MAP = /^(?:[[(] ?)?(?:#[\w.]+ ?)?\{ ?:(?:process|type|f|value|key|index|time) /
const FORM = 'an operation must have the form "jepsen.util - PROCESS :TYPE :F VALUE"'

/** Detects the format of a text. @returns null for an unknown one */
export function recognize(text: string): Format | null {
  const start = text.replace(/^[ \t]*;[^\n]*/gm, '').trimStart()
  if (start === '' || /^(?:\[\s*)?\{\s*"/.test(start)) return 'jsonl'
  if (/^(?:[[(][\s,]*)?(?:[{;#]|[\])]\s*$)/.test(start) && !/^#\s/.test(start)) return 'edn'
  return OPERATION.test(stripVTControlCharacters(text)) ? 'jepsen-log' : null
}

/**
 * @param text with lines that end in `\n`
 * @throws {HistoryError} with the line, from 1, and the problem
 */
export function parseHistory(text: string, format: Format): HistoryEvent[] {
  if (format === 'jsonl') return readHistory(text)
  return readHistory(format === 'edn' ? ednRecords(text) : logRecords(text))
}

function* ednRecords(text: string): Generator<NumberedRecord> {
  const busy = new Set<unknown>()
  for (const { value: operation, line } of readEdn(text, { unwrap: true })) {
    if (typeof operation !== 'object' || operation === null || Array.isArray(operation))
      throw new HistoryError(`line ${line}: an operation must be a map, not ${nameOf(operation).slice(0, 60)}`)
    const { process, type, f, key, value, error } = operation as Readonly<Record<string, unknown>>
    if (process === 'nemesis') continue
    if (type === 'invoke') busy.add(process)
    // In Jepsen an :info that completes no operation is a log message.
    else if (!busy.delete(process) && type === 'info') continue
    // In Jepsen :fail means that the operation did not take place. Without an error, a checker would take it for an answer.
    const reason = nameOf(error ?? '') || (type === 'fail' ? 'fail' : undefined)
    yield [line, { process, type, f, key, value, error: reason }]
  }
}

function* logRecords(text: string): Generator<NumberedRecord> {
  /** Whether the last operation had no logger before it, as in `history.txt`. */
  let isBare = false
  /** Whether indented lines continue a map, such as the analysis, which quotes operations. */
  let isInMap = false
  for (const [at, content] of stripVTControlCharacters(text).split('\n').entries()) {
    const line = at + 1
    const words = content.replace(/\s+/g, ' ').trim()
    const logged = LOGGED.exec(words)?.[1]
    const isIndented = /^\s|^$/.test(content)
    if (isIndented && isInMap && logged === undefined && !OPERATION.test(content)) continue
    if (!(isIndented && isInMap) && OPERATION_MAP.test(logged ?? words))
      throw new HistoryError(
        `line ${line}: the file mixes log lines and EDN operations; use one format for the whole file`,
      )
    if (!isIndented) isInMap = words.includes('{') && !words.endsWith('}')
    const found = OPERATION.exec(content)
    if (found === null) {
      const endsEarly = logged === undefined ? isBare && /^\d+$/.test(words) : /^\d*$/.test(logged)
      if (!endsEarly && !((logged !== undefined || /^\d/.test(words)) && BROKEN.test(logged ?? words))) continue
      throw new HistoryError(`line ${line}: ${FORM}; the line may be truncated or wrapped`)
    }
    const [columns, type, f] = found
    const before = content.slice(0, found.index)
    const process = PROCESS.exec(before.replace(/\s+/g, ' '))?.[1]
    // Other lines may quote an operation as a map. Skipping a real operation would change the verdict.
    if (process === undefined && /[{[(]\s*:/.test(before)) continue
    if (process === undefined) throw new HistoryError(`line ${line}: ${FORM}`)
    isBare = logged === undefined
    if (process === 'nemesis') continue
    yield [line, { process, type, f, ...outcomeOf(content.slice(found.index + columns.length).trim(), type!, line) }]
  }
}

/** Reads the columns `VALUE ERROR` of a log. A `:fail :cas` without an error is a failed comparison, as in Porcupine. */
function outcomeOf(columns: string, type: string, line: number): { readonly value?: unknown; readonly error?: string } {
  const mayHaveError = type === 'fail' || type === 'info'
  // Older logs have the error in place of the value.
  if (mayHaveError && columns.startsWith(':')) return { error: columns.slice(1) }
  const [first] = readEdn(columns, { line })
  if (first === undefined && type === 'ok')
    throw new HistoryError(`line ${line}: the value is missing; the file may be truncated`)
  if (first === undefined) return {}
  const rest = columns.slice(first.end).trim()
  if (OPERATION.test(rest)) throw new HistoryError(`line ${line}: a log must have one operation per line`)
  return { value: first.value, ...(mayHaveError && rest !== '' && { error: rest }) }
}
