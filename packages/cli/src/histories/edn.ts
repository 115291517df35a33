import { HistoryError } from '@troupe/testkit/internal'
import { parseEDNString } from 'edn-data'

/** A value of an EDN text. */
export interface EdnValue {
  readonly value: unknown
  /** The line on which it starts. */
  readonly line: number
  /** The offset after its last character. */
  readonly end: number
}

export interface EdnOptions {
  /** Whether a vector or list at the top level stands for its items. Default false. */
  readonly unwrap?: boolean
  /** The number of the first line. Default 1. */
  readonly line?: number
}

/** The checkers compare values up to this depth. */
const MAX_DEPTH = 500
/** The parser needs quadratic time for a keyword, symbol or number. */
const MAX_ATOM_LENGTH = 1_000

/** White space, comment, opening quote, bracket, discard, character, or atom. Each character starts one of them. */
const TOKEN = /[\s,]+|;[^\n]*|"|#\{|[[\](){}]|#_|\\[^\s][^\s,;"\\[\](){}]*|[^\s,;"[\](){}]+/y
const CLOSING = new Map([
  ['[', ']'],
  ['(', ')'],
  ['{', '}'],
  ['#{', '}'],
])

/** An open collection, or the top level. */
interface Scope {
  readonly opening: string
  readonly line: number
  items: number
  /** The number of following values that `#_` discards. */
  discards: number
}

/**
 * Reads the values of an EDN text (https://github.com/edn-format/edn). Keywords, symbols and characters become strings, lists and
 * sets arrays, maps objects, and integers that a number would round bigints. Tags are ignored.
 *
 * edn-data parses each value. It reports no positions, rounds integers, and accepts unbalanced brackets and a key without a
 * value. So this function finds the extent of each value first, and validates its structure.
 *
 * @throws {HistoryError} with the line and the problem
 */
export function* readEdn(text: string, options: EdnOptions = {}): Generator<EdnValue> {
  const { unwrap = false, line: firstLine = 1 } = options
  const scopes: Scope[] = [{ opening: '', line: firstLine, items: 0, discards: 0 }]
  /** The number of scopes around a value that is yielded. */
  let top = 1
  let tokens: string[] = []
  let start = firstLine
  for (const { token, line, end } of tokensOf(text, firstLine)) {
    if (scopes.length === top) [tokens, start] = [[], line]
    tokens.push(token)
    if (token === '#_') {
      scopes.at(-1)!.discards++
      continue
    }
    if (CLOSING.has(token)) {
      if (scopes.length > MAX_DEPTH) throw invalid(line, `a value is nested deeper than ${MAX_DEPTH}`)
      if (unwrap && scopes.length === 1 && scopes[0]!.discards === 0 && !token.endsWith('{')) top = 2
      scopes.push({ opening: token, line, items: 0, discards: 0 })
      continue
    }
    if (token === ']' || token === ')' || token === '}') checkEnd(scopes.pop()!, token, line)
    const scope = scopes.at(-1)!
    if (scopes.length < top) top = 1
    else if (scope.discards > 0) scope.discards--
    else if (scopes.length > top) scope.items++
    else yield { value: parsed(tokens.join(' '), start), line: start, end }
  }
  const { opening, line, discards } = scopes.pop()!
  if (opening !== '') throw invalid(line, `${opening} is not closed; the file may be truncated`)
  if (discards > 0) throw invalid(start, '#_ is not followed by a value')
}

function checkEnd({ opening, line, items, discards }: Scope, closing: string, at: number): void {
  if (opening === '') throw invalid(at, `unexpected ${closing}`)
  if (CLOSING.get(opening) !== closing) throw invalid(at, `${closing} does not match the ${opening} of line ${line}`)
  if (discards > 0) throw invalid(at, '#_ is not followed by a value')
  if (opening === '{' && items % 2 !== 0) throw invalid(line, 'a map has a key without a value')
}

/** The tokens without white space, comments and tags, in the form that edn-data reads without loss. */
function* tokensOf(text: string, firstLine: number): Generator<{ token: string; line: number; end: number }> {
  let line = firstLine
  for (let at = 0; at < text.length;) {
    TOKEN.lastIndex = at
    const found = TOKEN.exec(text)![0]
    const end = found === '"' ? endOfString(text, at, line) : at + found.length
    const token = text.slice(at, end)
    if (found === '"') yield { token, line, end }
    else if (!/^(?:[\s,;]|#[a-zA-Z])/.test(token)) yield { token: normalized(token, line), line, end }
    for (; at < end; at++) if (text[at] === '\n') line++
  }
}

function endOfString(text: string, start: number, line: number): number {
  for (let at = start + 1; at < text.length; at += text[at] === '\\' ? 2 : 1) if (text[at] === '"') return at + 1
  throw invalid(line, 'a string is not closed; the file may be truncated')
}

function normalized(token: string, line: number): string {
  if (token.length > MAX_ATOM_LENGTH)
    throw invalid(line, `a keyword, symbol or number is longer than ${MAX_ATOM_LENGTH} characters`)
  if (/^[-+]?[1-9]\d{15,}$/.test(token)) return `${token}N`
  // edn-data would take `\(` for a bracket, and `##Inf` for a tag.
  if (/^\\\W/.test(token)) return JSON.stringify(token.slice(1))
  if (/^##(?:-?Inf|NaN)$/.test(token)) return `"${token}"`
  if (token.startsWith('#') && token !== '#{' && token !== '#_') throw invalid(line, `${token} is not supported`)
  if (/^[“”„]/.test(token)) throw invalid(line, `${token} contains typographic quotes; use straight quotes (")`)
  return token
}

const AS_PLAIN_VALUES = {
  // With 'object' the time is quadratic in the size of a map.
  mapAs: 'doubleArray',
  setAs: 'object',
  listAs: 'array',
  keywordAs: 'string',
  symbolAs: 'string',
  charAs: 'string',
} as const

/** The result of edn-data with these options. */
type Parsed =
  | null
  | boolean
  | number
  | bigint
  | string
  | Parsed[]
  | { readonly set: Parsed[] }
  | { readonly map: [Parsed, Parsed][] }

function parsed(text: string, line: number): unknown {
  try {
    return converted(parseEDNString(text, AS_PLAIN_VALUES) as Parsed)
  } catch (cause) {
    throw invalid(line, (cause as Error).message, { cause })
  }
}

function converted(value: Parsed): unknown {
  // As in JSON lines: 3N equals 3.
  if (typeof value === 'bigint') return String(Number(value)) === String(value) ? Number(value) : value
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(converted)
  if ('set' in value) return sorted(value.set.map(converted))
  const entries = new Map<string, unknown>()
  for (const [key, member] of value.map) {
    const name = nameOf(converted(key))
    // Quoting doubles the name of a key for each map in which it is nested.
    if (typeof key === 'object' && name.length > MAX_ATOM_LENGTH)
      throw new SyntaxError(`a collection used as a map key is longer than ${MAX_ATOM_LENGTH} characters`)
    if (entries.has(name)) throw new SyntaxError(`a map contains the key ${name} twice`)
    entries.set(name, converted(member))
  }
  return Object.fromEntries(entries)
}

/** Equal sets become equal arrays. */
function sorted(elements: readonly unknown[]): unknown[] {
  const named = elements.map((element) => ({ element, name: exactJson(element) }))
  return named.sort((a, b) => (a.name < b.name ? -1 : 1)).map(({ element }) => element)
}

/** A string as it is, and any other value as JSON. */
export function nameOf(value: unknown): string {
  return typeof value === 'string' ? value : exactJson(value)
}

/** Encodes JSON in which a bigint is a number with all its digits. */
export function exactJson(value: unknown): string {
  return JSON.stringify(value, (_name, inner: unknown) =>
    typeof inner === 'bigint' ? JSON.rawJSON(`${inner}`) : inner,
  )
}

function invalid(line: number, problem: string, options?: ErrorOptions): HistoryError {
  return new HistoryError(`line ${line}: invalid EDN: ${problem}`, options)
}
