import { stripVTControlCharacters } from 'node:util'
import { HistoryError, type HistoryEvent, readHistory } from '@troupe/testkit'
import { nameOf, readEdn } from './edn.ts'

/** The formats of a history: JSON lines, EDN as Jepsen and Knossos write it, and the log of Jepsen. */
export const FORMATS = ['jsonl', 'edn', 'jepsen-log'] as const

export type Format = (typeof FORMATS)[number]

type NumberedRecord = readonly [line: number, record: unknown]

/** The columns `:TYPE :F` of an operation in a log. */
const OPERATION = /\s:(invoke|ok|fail|info)[^\S\n]+:(\S+)/
/** The columns before them: `INFO  jepsen.util - PROCESS` in `jepsen.log`, or only `PROCESS` in `history.txt`. */
const PROCESS = /(?:^|\bjepsen\.(?:util|print)(?: -|:)?\s)\s*:?([^\s:]+)\s*$/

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
  for (const [at, content] of stripVTControlCharacters(text).split('\n').entries()) {
    const found = OPERATION.exec(content)
    if (found === null) continue
    const line = at + 1
    const [columns, type, f] = found
    const before = content.slice(0, found.index)
    const process = PROCESS.exec(before.replace(/\s+/g, ' '))?.[1]
    // Other lines may quote an operation as a map. Skipping a real operation would change the verdict.
    if (process === undefined && /[{[(]\s*:/.test(before)) continue
    if (process === undefined)
      throw new HistoryError(`line ${line}: an operation must have the form "jepsen.util - PROCESS :TYPE :F VALUE"`)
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
