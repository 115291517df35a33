/** Reads the untrusted parts of a request. Each function throws a {@link Problem} that names the way out. */
import { hash } from 'node:crypto'
import { revived, tagged } from '../http-client/tagged-json.ts'
import type { Exchange } from './exchange.ts'
import { Problem } from './problems.ts'

/** A message may be 64 levels deep, and the runtime adds some around a payload. */
export const MAX_DEPTH = 48
/** Numbers can be chosen to collide in a hash table, which makes a `Set` quadratic. WebSocket clients have the same limit. */
const MAX_HASHED = 4_096
/** Each array or object costs microseconds on its way, and an empty one takes only two bytes of the body. */
const MAX_OBJECTS = 100_000
const MAX_WAIT_SECONDS = 300

/** It drops a byte-order mark. */
const utf8 = new TextDecoder('utf-8', { fatal: true })

/** @returns undefined for an empty body */
export function payloadOf(body: Uint8Array | string): unknown {
  const text = typeof body === 'string' ? body : textOf(body)
  if (text === '') return undefined
  checkText(text)
  try {
    const json: unknown = JSON.parse(text)
    // A name may be written with escapes.
    if (!text.includes('$') && !text.includes('__proto__') && !text.includes('\\u')) return json
    if (hashedIn(json) > MAX_HASHED)
      throw malformed(`the maps and sets of the payload have over ${MAX_HASHED} keys that are not strings; use arrays`)
    return revived(json)
  } catch (error) {
    throw error instanceof Problem ? error : malformed(`the payload is not valid JSON: ${(error as Error).message}`)
  }
}

function textOf(body: Uint8Array): string {
  try {
    return utf8.decode(body)
  } catch {
    throw malformed('the body is not valid UTF-8; send JSON in that encoding')
  }
}

/** Finds what `JSON.parse` would accept with harm: deep nesting, and numbers that it would change. One pass. */
function checkText(text: string): void {
  let depth = 0
  let objects = 0
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!
    if (character === '"') at = endOfString(text, at)
    else if (character === ']' || character === '}') depth--
    else if (character === '[' || character === '{') {
      if (++depth > MAX_DEPTH) throw malformed(`the payload is nested more than ${MAX_DEPTH} levels deep; flatten it`)
      if (++objects > MAX_OBJECTS) throw malformed(`the payload has over ${MAX_OBJECTS} objects; send it in parts`)
    } else if (isDigit(character)) at = checkNumber(text, at)
  }
}

/** @returns the index of the closing quote */
function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0
    while (text[at - 1 - backslashes] === '\\') backslashes++
    if (backslashes % 2 === 0) return at
  }
  return text.length
}

/** @returns the index of its last character */
function checkNumber(text: string, start: number): number {
  let end = start
  let isInteger = true
  for (; end < text.length; end++) {
    if (isDigit(text[end]!)) continue
    if (!'.eE+-'.includes(text[end]!)) break
    isInteger = false
  }
  // Up to 15 digits are always exact.
  if (isInteger && end - start <= 15) return end - 1
  const literal = text.slice(start, end)
  const value = Number(literal)
  if (value !== Infinity && (!isInteger || Number.isSafeInteger(value))) return end - 1
  const wayOut = 'send it as a string, or as {"$bigint":"DIGITS"}'
  throw malformed(`the number ${literal.slice(0, 40)} is too large to be exact in JavaScript; ${wayOut}`)
}

function isDigit(character: string): boolean {
  return character >= '0' && character <= '9'
}

/** Counts the keys of all maps and sets that are not strings. @throws for a field that would replace a prototype when it is copied */
function hashedIn(json: unknown): number {
  if (typeof json !== 'object' || json === null) return 0
  if (Object.hasOwn(json, '__proto__')) throw malformed('the payload has a field "__proto__"; rename it')
  const { $set: items, $map: pairs } = json as Record<string, unknown>
  let count = 0
  if (Array.isArray(items)) count += items.filter((item) => typeof item !== 'string').length
  if (Array.isArray(pairs)) count += pairs.filter((pair) => typeof pair?.[0] !== 'string').length
  for (const part of Array.isArray(json) ? json : Object.values(json)) count += hashedIn(part)
  return count
}

/** The credential of `Authorization: Bearer`. */
export function tokenOf({ authorization }: Exchange['headers']): string | undefined {
  return authorization === undefined ? undefined : /^bearer +(\S.*)$/i.exec(authorization)?.[1]
}

/** The draft of the IETF quotes the key, and most clients do not. */
export function requestIdOf({ 'idempotency-key': key }: Exchange['headers']): string | undefined {
  const id = key?.replace(/^"(.*)"$/, '$1')
  if (id === undefined || (id.length > 0 && id.length <= 128)) return id
  throw malformed('Idempotency-Key must have 1 to 128 characters')
}

/** A digest of a payload, which is stored with its key. Spaces and the order of fields do not change it. */
export function fingerprintOf(payload: unknown): string {
  return hash('sha256', JSON.stringify(sorted(tagged(payload))), 'base64url').slice(0, 22)
}

/** A replacer would do the same, but `JSON.stringify` takes several times as long with one. `payloadOf` has refused `__proto__`. */
function sorted(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(sorted)
  const copy: Record<string, unknown> = {}
  for (const name of Object.keys(json).sort()) copy[name] = sorted(json[name as keyof object])
  return copy
}

/** The time of `Prefer: wait=SECONDS` (RFC 7240), in ms. */
export function waitMsOf({ prefer }: Exchange['headers']): number | undefined {
  const seconds = prefer === undefined ? undefined : /(?:^|,)\s*wait\s*=\s*"?(\d+)/i.exec(prefer)?.[1]
  return seconds === undefined ? undefined : 1_000 * Math.min(Number(seconds), MAX_WAIT_SECONDS)
}

export function malformed(detail: string): Problem {
  return new Problem('MALFORMED_REQUEST', detail)
}
