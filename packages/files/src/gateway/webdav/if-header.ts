import type { IncomingMessage } from 'node:http'
import type { FileSystemError } from '../../model/file-system-error.ts'
import { checkLocks, covers, type Touched } from '../../names/locks.ts'
import { split } from '../../names/paths.ts'
import { badRequest, type Exchange, findOrNone, nameOfUrl } from '../exchange.ts'
import { preconditionFailed } from '../preconditions.ts'

/**
 * Judges the header If, and the locks on what a request is about to change.
 *
 * @throws {FileSystemError} PRECONDITION_FAILED | LOCKED
 */
export async function checkIfAndLocks(exchange: Exchange, touched: () => Promise<readonly Touched[]>): Promise<void> {
  const header = exchange.request.headers.if
  const locks = await exchange.files.locks.all()
  if (header === undefined) return locks.length === 0 ? undefined : checkLocks(locks, [], await touched())
  const lists = parseIf(String(header))
  const tags = new Map<string, string>()
  for (const name of new Set(lists.map((list) => list.name ?? exchange.name))) {
    const entry = await findOrNone({ files: exchange.files, name })
    if (entry !== undefined && 'sha256' in entry) tags.set(name, `"${entry.sha256}"`)
  }
  const byToken = new Map(locks.map((lock) => [lock.token, lock]))
  const isMet = lists.some(({ name = exchange.name, all }) =>
    all.every(({ kind, value, isNegated }) => {
      const lock = byToken.get(value)
      const holds = kind === 'etag' ? tags.get(name) === value : lock !== undefined && covers(lock, name)
      return holds !== isNegated
    }),
  )
  if (!isMet) throw preconditionFailed()
  checkLocks(locks, tokensOf(exchange.request), await touched())
}

/** Judges the header If of a request that changes nothing. @throws {FileSystemError} PRECONDITION_FAILED */
export async function checkIf(exchange: Exchange): Promise<void> {
  if (exchange.request.headers.if !== undefined) await checkIfAndLocks(exchange, async () => [])
}

/** A write touches its name, and each missing folder that it creates. */
export async function touchedByWrite({ files, name }: Pick<Exchange, 'files' | 'name'>): Promise<readonly Touched[]> {
  const touched: Touched[] = [{ name }]
  for (let at = name; at !== '' && (await findOrNone({ files, name: at })) === undefined; at = split(at).parent)
    touched.push({ name: at, isMember: true })
  return touched
}

/** All that a request has sent, whatever it says of them. */
export function tokensOf({ headers }: IncomingMessage): readonly string[] {
  if (headers.if === undefined) return []
  return parseIf(String(headers.if)).flatMap(({ all }) =>
    all.flatMap(({ kind, value }) => (kind === 'token' ? [value] : [])),
  )
}

/** Conditions that have to hold together. */
export interface Conditions {
  /** The resource that they apply to; undefined for the target of the request. */
  readonly name: string | undefined
  readonly all: readonly Condition[]
}

/** The name has a lock with this token, or this ETag. */
export interface Condition {
  readonly kind: 'token' | 'etag'
  readonly value: string
  readonly isNegated: boolean
}

/**
 * Lists of conditions, of which one has to hold.
 *
 * @throws {FileSystemError} BAD_REQUEST
 * @see RFC 4918, section 10.4
 */
export function parseIf(header: string): readonly Conditions[] {
  const lists: Conditions[] = []
  const part = /\s*(?:(?<sign>[()])|<(?<uri>[^>]*)>|\[(?<etag>[^\]]*)\]|(?<not>Not)(?![\w-]))\s*/iy
  let name: string | undefined
  let open: Condition[] | undefined
  let isNegated = false
  while (part.lastIndex < header.length) {
    const { sign, uri, etag, not } = part.exec(header)?.groups ?? {}
    if (sign === '(' && open === undefined) open = []
    else if (sign === ')' && open !== undefined && open.length > 0 && !isNegated) {
      lists.push({ name, all: open })
      open = undefined
    } else if (not !== undefined && open !== undefined && !isNegated) isNegated = true
    else if (uri !== undefined && open === undefined) name = nameOfUrl(uri)
    else if ((uri ?? etag) !== undefined && open !== undefined) {
      open.push({ kind: uri === undefined ? 'etag' : 'token', value: (uri ?? etag)!, isNegated })
      isNegated = false
    } else throw badHeader(header)
  }
  if (open !== undefined || lists.length === 0) throw badHeader(header)
  return lists
}

function badHeader(header: string): FileSystemError {
  return badRequest(`the If header is malformed: ${JSON.stringify(header)}`, 'Send lists such as (<TOKEN> ["ETAG"]).')
}
