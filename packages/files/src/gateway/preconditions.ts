import type { IncomingHttpHeaders } from 'node:http'
import { FileSystemError } from '../model/file-system-error.ts'

/** The values of an existing file that conditions compare. */
export interface Validators {
  /** With its quotes. */
  readonly etag: string
  readonly modifiedMs?: number
}

/** `unmodified` answers a read with 304, `failed` any request with 412. */
export type Verdict = 'met' | 'unmodified' | 'failed'

/**
 * Judges the conditions of a request, in the order that the specification gives them.
 *
 * @param now undefined if there is nothing under the name
 * @see RFC 9110, section 13.2.2
 */
export function judgeConditions(headers: IncomingHttpHeaders, isRead: boolean, now: Validators | undefined): Verdict {
  const modifiedMs = now?.modifiedMs === undefined ? undefined : Math.floor(now.modifiedMs / 1000) * 1000
  const isLaterThan = (date: string | undefined): boolean | undefined => {
    const ms = parseHttpDate(date)
    return ms === undefined || modifiedMs === undefined ? undefined : modifiedMs > ms
  }
  if (headers['if-match'] !== undefined) {
    // A weak tag says nothing about the bytes.
    if (!hasTag(headers['if-match'], now, false)) return 'failed'
  } else if (isLaterThan(headers['if-unmodified-since'])) return 'failed'
  if (headers['if-none-match'] !== undefined) {
    if (hasTag(headers['if-none-match'], now, true)) return isRead ? 'unmodified' : 'failed'
  } else if (isRead && isLaterThan(headers['if-modified-since']) === false) return 'unmodified'
  return 'met'
}

/** The same for a change, to be judged together with it. Undefined if there are no conditions. */
export function conditionsOf(headers: IncomingHttpHeaders): ((now: Validators | undefined) => boolean) | undefined {
  const isConditional = ['if-match', 'if-none-match', 'if-unmodified-since'].some((name) => headers[name] !== undefined)
  return isConditional ? (now) => judgeConditions(headers, false, now) === 'met' : undefined
}

export function preconditionFailed(): FileSystemError {
  const advice = 'Fetch the current version, then repeat the request with its ETag.'
  return new FileSystemError('PRECONDITION_FAILED', 'a precondition of the request failed', advice)
}

/** Whether a Range header counts: the client has a part of this very version. @see RFC 9110, section 13.1.5 */
export function isSameVersion(ifRange: string | string[] | undefined, { etag, modifiedMs }: Validators): boolean {
  const version = ifRange?.toString().trim()
  if (version === undefined || version === etag) return true
  return modifiedMs !== undefined && parseHttpDate(version) === Math.floor(modifiedMs / 1000) * 1000
}

/** Many clients forget the quotes: such a tag counts as if it had them. */
const TAG = /(W\/)?(?:"([^"]*)"|([^\s,"]+))/g

function hasTag(header: string, now: Validators | undefined, isWeakEnough: boolean): boolean {
  if (now === undefined) return false
  if (header.trim() === '*') return true
  return [...header.matchAll(TAG)].some(
    ([, weak, quoted, plain]) => `"${quoted ?? plain}"` === now.etag && (isWeakEnough || weak === undefined),
  )
}

const DATES = [
  /^\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT$/,
  /^\w{6,9}, \d\d-\w{3}-\d\d \d\d:\d\d:\d\d GMT$/,
  /^\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}$/,
]

/** Milliseconds since 1970, undefined for anything but a date of HTTP. @see RFC 9110, section 5.6.7 */
function parseHttpDate(text: string | undefined): number | undefined {
  if (text === undefined || !DATES.some((form) => form.test(text))) return undefined
  const ms = Date.parse(text.endsWith('GMT') ? text : `${text} GMT`)
  return Number.isNaN(ms) ? undefined : ms
}
