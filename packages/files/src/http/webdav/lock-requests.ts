import type { IncomingMessage } from 'node:http'
import { FileSystemError } from '../../file-system-error.ts'
import { isFolderName } from '../../names/file-name.ts'
import { MAX_LOCK_MS, plain } from '../../names/locks.ts'
import type { Lock } from '../../names/rows.ts'
import { badRequest, checkConditions, type Exchange, findOrNone } from '../exchange.ts'
import { preconditionFailed } from '../preconditions.ts'
import { checkIfAndLocks, tokensOf } from './if-header.ts'
import { activeLock } from './properties.ts'
import { answerXml, DAV, depthOf, type Element, readXml } from './xml.ts'

export async function answerLock(exchange: Exchange): Promise<void> {
  const { files, name, request, response } = exchange
  const depth = depthOf(request, 'infinity')
  if (depth === 1) throw badRequest('Depth 1 is not allowed for LOCK', 'Send 0 or infinity.')
  const timeoutMs = timeoutOf(request)
  const body = await readXml(request, response)
  const now = await findOrNone(exchange)
  checkConditions(request, now)
  if (body === undefined) {
    const lock = await files.locks.refresh(name, tokensOf(request), timeoutMs)
    if (lock === undefined) throw preconditionFailed()
    return answerXml(response, 200, lockAnswer(lock))
  }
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
    else await files.put(name, nothing, 'application/octet-stream', { makeFolders: false, only: (now) => !now })
  } catch (error) {
    await files.locks.remove(name, token)
    throw error
  }
}

export async function answerUnlock({ files, name, request, response }: Exchange): Promise<void> {
  const token = /^\s*<([^>]+)>\s*$/.exec(String(request.headers['lock-token'] ?? ''))?.[1]
  if (token === undefined)
    throw badRequest('the lock token is missing', 'Send the Lock-Token header that LOCK returned.')
  if (!(await files.locks.remove(name, token))) {
    const advice = 'Send the token of a lock on this path. The lock may have expired.'
    throw new FileSystemError('CONFLICT', `${JSON.stringify(name)} has no such lock`, advice)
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
