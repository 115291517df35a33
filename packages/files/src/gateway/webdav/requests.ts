import type { IncomingMessage } from 'node:http'
import type { FileSystem } from '../../file-system.ts'
import { FileSystemError } from '../../model/file-system-error.ts'
import { mediaTypeOf } from '../../model/media-type.ts'
import { isFolderName, pathOfName } from '../../names/file-name.ts'
import { locksIn, MAX_LOCK_MS, plain } from '../../names/locks.ts'
import { type Entry, type Folder, folderInTheWay, type Listing } from '../../names/names.ts'
import type { Lock } from '../../names/rows.ts'
import {
  badRequest,
  checkConditions,
  drained,
  type Exchange,
  find,
  findOrNone,
  hasBody,
  isRclone,
  nameOfUrl,
  parseTarget,
} from '../exchange.ts'
import { preconditionFailed } from '../preconditions.ts'
import { checkIf, checkIfAndLocks, tokensOf, touchedByWrite } from './if-header.ts'
import { modifiedMsOf, withChecksum } from './owncloud.ts'
import { activeLock, describe, updateOf, wantedOf, wantsChecksums } from './properties.ts'
import { answerXml, DAV, depthOf, type Element, readXml, XML_START, XML_TYPE } from './xml.ts'

type Method = (exchange: Exchange) => Promise<void>

/** The methods of RFC 4918. */
export const WEBDAV_METHODS: ReadonlyMap<string, Method> = new Map([
  ['PROPFIND', answerPropfind],
  ['PROPPATCH', answerProppatch],
  ['MKCOL', answerMkcol],
  ['COPY', answerCopyOrMove],
  ['MOVE', answerCopyOrMove],
  ['LOCK', answerLock],
  ['UNLOCK', answerUnlock],
])

async function answerPropfind(exchange: Exchange): Promise<void> {
  const { files, name, request, response } = exchange
  const depth = depthOf(request, 'infinity')
  const wanted = wantedOf(await readXml(request, response))
  // A file must not hide the folder of its name from clients that leave out the slash.
  const folder = depth === 1 && !isFolderName(name) ? await findOrNone({ files, name: `${name}/` }) : undefined
  const entry = await find({ files, name: folder?.name ?? name })
  if (depth === 'infinity' && !('sha256' in entry)) {
    const advice = 'Send Depth: 0 or Depth: 1, and list each folder separately.'
    throw new FileSystemError('FORBIDDEN', 'PROPFIND does not support Depth: infinity on a folder', advice, {
      precondition: { element: 'propfind-finite-depth' },
    })
  }
  checkConditions(request, entry)
  await checkIf(exchange)
  const hasChecksums = wantsChecksums(wanted)
  const lostAmong = (some: readonly Entry[]): Promise<ReadonlySet<string>> => files.lostAmong(hasChecksums ? some : [])
  const completed = async (one: Entry | Folder, lost: ReadonlySet<string>): Promise<Entry | Folder> =>
    hasChecksums ? withChecksum(files, one, lost.has(one.name)) : one
  const own = await completed(entry, await lostAmong('sha256' in entry ? [entry] : []))
  const present = await files.locks.all()
  const pageAfter = async (after?: string): Promise<Listing & { readonly lost: ReadonlySet<string> }> => {
    const listing = await files.list(entry.name, { after, limit: PAGE })
    return { ...listing, lost: await lostAmong(listing.files) }
  }
  // After the status, a failure can only cut the connection.
  let page = depth === 1 && !('sha256' in entry) ? await pageAfter() : null
  response.writeHead(207, { 'Content-Type': XML_TYPE })
  response.write(`${XML_START}<D:multistatus xmlns:D="DAV:">\n${describe(own, wanted, present)}`)
  const locksOn = locksIn(entry.name, present)
  while (page !== null) {
    const { lost, next } = page
    const children = [...page.folders, ...page.files]
    for (let at = 0; at < children.length && !response.destroyed; at += BATCH) {
      const batch = await Promise.all(children.slice(at, at + BATCH).map((child) => completed(child, lost)))
      const xml = batch.map((child) => describe(child, wanted, locksOn(child.name))).join('')
      if (!response.destroyed && !response.write(xml)) await drained(response)
    }
    page = next === null || response.destroyed ? null : await pageAfter(next)
  }
  response.end('</D:multistatus>\n')
}

/** Entries of a folder that are read at once. */
const PAGE = 1_000
/** Entries whose missing checksums are computed concurrently. */
const BATCH = 4

async function answerProppatch(exchange: Exchange): Promise<void> {
  const { files, request, response } = exchange
  const { change, modifiedMs, answer } = updateOf(await readXml(request, response))
  const entry = await find(exchange)
  checkConditions(request, entry)
  await checkIfAndLocks(exchange, async () => [{ name: entry.name }])
  if (change !== undefined) await files.setProperties(entry.name, change, modifiedMs)
  answerXml(response, 207, `<D:multistatus xmlns:D="DAV:">\n${answer(entry.name)}</D:multistatus>`)
}

async function answerMkcol(exchange: Exchange): Promise<void> {
  const { files, name, query, request, response } = exchange
  if (hasBody(request)) {
    const advice = 'Send the request without a body.'
    throw new FileSystemError('UNSUPPORTED_MEDIA_TYPE', 'MKCOL does not accept a body', advice)
  }
  const folder = name === '' || name.endsWith('/') ? name : `${name}/`
  if (folder === '')
    throw new FileSystemError('ALREADY_EXISTS', 'the root folder already exists', 'Name a folder in it.')
  const now = await findOrNone({ files, name: plain(folder) })
  checkConditions(request, now)
  await checkIfAndLocks(exchange, () => touchedByWrite({ files, name: plain(folder) }))
  await files.makeFolder(folder, { makeFolders: query.has('parents'), modifiedMs: modifiedMsOf(request) })
  response.writeHead(201, { Location: pathOfName(folder), 'Content-Length': 0 }).end()
}

async function answerCopyOrMove(exchange: Exchange): Promise<void> {
  const { files, request, response } = exchange
  const isMove = request.method === 'MOVE'
  const from = await find(exchange)
  const isFile = 'sha256' in from
  const depth = isFile ? 'infinity' : depthOf(request, 'infinity')
  if (depth === 1 || (isMove && depth === 0))
    throw badRequest(`Depth ${depth} is not allowed for ${request.method}`, 'Send Depth: infinity.')
  const destination = plain(destinationOf(request))
  const to = isFile ? destination : `${destination}/`
  if (destination === plain(from.name)) throw forbidden('source and destination are the same')
  if (`${destination}/`.startsWith(`${plain(from.name)}/`) || from.name === '')
    throw forbidden('a folder cannot be copied or moved into itself')
  if (destination === '') throw forbidden('the root cannot be replaced')
  if (from.name.startsWith(`${destination}/`))
    throw badRequest('the destination contains the source', 'Choose another destination.')
  const overwrite = overwriteOf(request)
  const modifiedMs = isMove ? undefined : modifiedMsOf(request)
  const replaced = await findOrNone({ files, name: destination })
  checkConditions(request, from)
  await checkIfAndLocks(exchange, async () => [
    { name: to, isTree: true, isMember: replaced === undefined },
    ...(isMove ? [{ name: from.name, isTree: true, isMember: true }] : []),
  ])
  const options = { overwrite, makeFolders: false }
  if (isMove) await files.move(from.name, to, options)
  else if (isFile || depth === 'infinity') await files.copy(from.name, to, options)
  else {
    if (replaced !== undefined && !overwrite) throw preconditionFailed()
    if (overwrite === 'file' && replaced !== undefined && isFolderName(replaced.name)) throw folderInTheWay(to)
    if (replaced !== undefined) await remove(files, replaced)
    await files.makeFolder(to, { makeFolders: false })
    await files.setProperties(to, from.properties)
  }
  if (isMove) await files.locks.removeBelow(from.name)
  if (replaced !== undefined) await files.locks.removeInside(to)
  if (modifiedMs !== undefined) await files.setProperties(to, {}, modifiedMs)
  response.writeHead(replaced === undefined ? 201 : 204, { ...(!replaced && { 'Content-Length': 0 }) }).end()
}

/**
 * In RFC 4918, section 10.6, a missing header counts as T. Here it replaces no folder, whose files a mistaken path would erase. Neither
 * does rclone, which sends T with each request.
 *
 * @throws {FileSystemError} BAD_REQUEST
 */
function overwriteOf(request: IncomingMessage): boolean | 'file' {
  const { headers } = request
  const flag = headers.overwrite?.toString().toUpperCase()
  if (flag === undefined || (flag === 'T' && isRclone(request))) return 'file'
  if (flag === 'T' || flag === 'F') return flag === 'T'
  throw badRequest(`the Overwrite header is ${JSON.stringify(headers.overwrite)}`, 'Send T or F.')
}

/** With all that is in it. */
async function remove(files: FileSystem, { name }: Entry | Folder): Promise<void> {
  if (isFolderName(name)) await files.removeFolder(name, true)
  else await files.remove(name)
}

/** @throws {FileSystemError} BAD_REQUEST | BAD_GATEWAY */
function destinationOf(request: IncomingMessage): string {
  const { destination } = request.headers
  if (destination === undefined)
    throw badRequest('the Destination header is missing', 'Send the path or URL of the destination in it.')
  const { authority } = parseTarget(String(destination))
  if (authority !== undefined && !isOwn(authority, request)) {
    const advice = 'Name a destination on this server. A proxy must pass on the Host header, or set X-Forwarded-Host.'
    throw new FileSystemError('BAD_GATEWAY', `the destination is on another server: ${authority}`, advice)
  }
  return nameOfUrl(String(destination))
}

/** Whether the client has reached this gateway under that host and port, directly or through a proxy. */
function isOwn(authority: string, { headers, url = '', httpVersion, socket }: IncomingMessage): boolean {
  const host = parseTarget(url).authority ?? headers.host ?? ''
  const forwarded =
    headers['x-forwarded-host']?.toString().split(',')[0] ?? /\bhost="?([^";,]+)/i.exec(headers.forwarded ?? '')?.[1]
  // By default nginx speaks HTTP/1.0, and replaces Host with the gateway's address. Then the public name is unknown.
  const isProxied = httpVersion === '1.0' || headers['x-forwarded-for'] !== undefined
  if (isProxied && forwarded === undefined && host.endsWith(`:${socket.localPort}`)) return true
  const normal = (text: string): string =>
    text
      .slice(text.lastIndexOf('@') + 1)
      .replace(/:(80|443)$/, '')
      .toLowerCase()
  const wanted = normal(authority)
  // The variable `$host` of nginx has no port.
  return [host, forwarded ?? host].map(normal).some((own) => own === wanted || own === wanted.replace(/:\d+$/, ''))
}

function forbidden(message: string): FileSystemError {
  return new FileSystemError('FORBIDDEN', message, 'Choose another destination.')
}

async function answerLock(exchange: Exchange): Promise<void> {
  const { files, name, request, response } = exchange
  const timeoutMs = timeoutOf(request)
  const body = await readXml(request, response)
  const now = await findOrNone(exchange)
  checkConditions(request, now)
  if (body === undefined) {
    const lock = await files.locks.refresh(name, tokensOf(request), timeoutMs)
    if (lock === undefined) throw preconditionFailed()
    return answerXml(response, 200, lockAnswer(lock))
  }
  // A refresh ignores Depth: RFC 4918, section 9.10.2.
  const depth = depthOf(request, 'infinity')
  if (depth === 1) throw badRequest('Depth 1 is not allowed for LOCK', 'Send 0 or infinity.')
  const wanted = lockOf(body)
  await checkIfAndLocks(exchange, async () => (now === undefined ? [{ name, isMember: true }] : []))
  const isDeep = depth === 'infinity'
  const lock = await files.locks.add({ ...wanted, name: plain(now?.name ?? name), isDeep, timeoutMs })
  if (now === undefined) await makeEmpty(exchange, lock)
  response.setHeader('Lock-Token', `<${lock.token}>`)
  answerXml(response, now === undefined ? 201 : 200, lockAnswer(lock))
}

/** A lock on a name that nobody has makes an empty file: RFC 4918, section 7.3. */
async function makeEmpty({ files, name }: Exchange, { token }: Lock): Promise<void> {
  try {
    const nothing: AsyncIterable<Uint8Array> = (async function* () {})()
    if (isFolderName(name)) await files.makeFolder(name, { makeFolders: false })
    else await files.put(name, nothing, mediaTypeOf(name), { makeFolders: false, only: (now) => !now })
  } catch (error) {
    await files.locks.remove(name, token)
    throw error
  }
}

async function answerUnlock({ files, name, request, response }: Exchange): Promise<void> {
  const token = /^\s*<([^>]+)>\s*$/.exec(String(request.headers['lock-token'] ?? ''))?.[1]
  if (token === undefined)
    throw badRequest('the lock token is missing', 'Send the Lock-Token header that LOCK returned.')
  if (!(await files.locks.remove(name, token))) {
    const advice = 'Send the token of a lock on this path. The lock may have expired.'
    throw new FileSystemError('CONFLICT', `${JSON.stringify(name)} has no such lock`, advice, {
      precondition: { element: 'lock-token-matches-request-uri' },
    })
  }
  response.writeHead(204).end()
}

/** @throws {FileSystemError} BAD_REQUEST @see RFC 4918, section 14.11 */
function lockOf({ namespace, name, children }: Element): Pick<Lock, 'isExclusive' | 'owner'> {
  const child = (wanted: string): Element | undefined =>
    children.find((element) => element.namespace === DAV && element.name === wanted)
  const scope = child('lockscope')?.children[0]?.name
  const isWrite = child('locktype')?.children[0]?.name === 'write'
  if (namespace !== DAV || name !== 'lockinfo' || !isWrite || (scope !== 'exclusive' && scope !== 'shared'))
    throw badRequest(
      'the body is not a valid lockinfo element',
      'Send the scope exclusive or shared, and the type write.',
    )
  const owner = child('owner')?.xml ?? ''
  if (owner.length > MAX_OWNER) throw badRequest('the owner is too long', `Send at most ${MAX_OWNER} characters.`)
  return { isExclusive: scope === 'exclusive', owner }
}

/** Characters of the element `owner` of a lock. */
const MAX_OWNER = 512

function lockAnswer(lock: Lock): string {
  return `<D:prop xmlns:D="DAV:"><D:lockdiscovery>${activeLock(lock)}</D:lockdiscovery></D:prop>`
}

/** `Infinite, Second-600`: the first one counts, from one second up to the maximum. */
function timeoutOf({ headers }: IncomingMessage): number {
  const seconds = /^\s*Second-(\d+)/i.exec(String(headers.timeout ?? ''))?.[1]
  return seconds === undefined ? MAX_LOCK_MS : Math.min(Math.max(1, Number(seconds)) * 1000, MAX_LOCK_MS)
}
