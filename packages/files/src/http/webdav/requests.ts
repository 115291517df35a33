import type { IncomingMessage } from 'node:http'
import type { FileSystem } from '../../file-system.ts'
import { FileSystemError } from '../../file-system-error.ts'
import { isFolderName, pathOfName } from '../../names/file-name.ts'
import { locksIn, plain } from '../../names/locks.ts'
import type { Entry, Folder } from '../../names/names.ts'
import { badRequest, checkConditions, drained, type Exchange, find, findOrNone } from '../exchange.ts'
import { preconditionFailed } from '../preconditions.ts'
import { hasBody } from '../request-body.ts'
import { nameOfUrl, parseTarget } from '../request-target.ts'
import { checkIfAndLocks } from './if-header.ts'
import { answerLock, answerUnlock } from './lock-requests.ts'
import { describe, updateOf, wantedOf } from './properties.ts'
import { answerXml, depthOf, readXml, XML_START, XML_TYPE } from './xml.ts'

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

async function answerPropfind({ files, name, request, response }: Exchange): Promise<void> {
  const depth = depthOf(request, 'infinity')
  const wanted = wantedOf(await readXml(request, response))
  const entry = await find({ files, name })
  if (depth === 'infinity' && !('sha256' in entry)) {
    const advice = 'Send Depth: 0 or Depth: 1, and list each folder separately.'
    throw new FileSystemError('FORBIDDEN', 'PROPFIND does not support Depth: infinity on a folder', advice)
  }
  const present = await files.locks.all()
  response.writeHead(207, { 'Content-Type': XML_TYPE })
  response.write(`${XML_START}<D:multistatus xmlns:D="DAV:">\n${describe(entry, wanted, present)}`)
  if (depth === 1 && !('sha256' in entry)) {
    const locksOn = locksIn(entry.name, present)
    let after: string | undefined
    do {
      const page = await files.list(entry.name, { after, limit: PAGE })
      for (const child of [...page.folders, ...page.files])
        if (!response.destroyed && !response.write(describe(child, wanted, locksOn(child.name))))
          await drained(response)
      after = page.next ?? undefined
    } while (after !== undefined && !response.destroyed)
  }
  response.end('</D:multistatus>\n')
}

/** Entries of a folder that are read at once. */
const PAGE = 1_000

async function answerProppatch(exchange: Exchange): Promise<void> {
  const { files, request, response } = exchange
  const { change, answer } = updateOf(await readXml(request, response))
  const entry = await find(exchange)
  checkConditions(request, entry)
  await checkIfAndLocks(exchange, async () => [{ name: entry.name }])
  if (change !== undefined) await files.setProperties(entry.name, change)
  answerXml(response, 207, `<D:multistatus xmlns:D="DAV:">\n${answer(entry.name)}</D:multistatus>`)
}

async function answerMkcol(exchange: Exchange): Promise<void> {
  const { files, name, request, response } = exchange
  if (hasBody(request)) {
    const advice = 'Send the request without a body.'
    throw new FileSystemError('UNSUPPORTED_MEDIA_TYPE', 'MKCOL does not accept a body', advice)
  }
  const folder = name === '' || name.endsWith('/') ? name : `${name}/`
  if (folder === '')
    throw new FileSystemError('ALREADY_EXISTS', 'the root folder already exists', 'Name a folder in it.')
  const now = await findOrNone({ files, name: plain(folder) })
  checkConditions(request, now)
  await checkIfAndLocks(exchange, async () => [{ name: folder, isMember: now === undefined }])
  await files.makeFolder(folder, { makeFolders: false })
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
  const overwrite =
    String(request.headers.overwrite ?? 'T')
      .trim()
      .toUpperCase() !== 'F'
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
    if (replaced !== undefined) await remove(files, replaced)
    await files.makeFolder(to, { makeFolders: false })
    await files.setProperties(to, from.properties)
  }
  if (isMove) await files.locks.removeBelow(from.name)
  response.writeHead(replaced === undefined ? 201 : 204, { ...(!replaced && { 'Content-Length': 0 }) }).end()
}

/** With all that is in it. */
export async function remove(files: FileSystem, { name }: Entry | Folder): Promise<void> {
  if (isFolderName(name)) await files.removeFolder(name)
  else await files.remove(name)
}

/** @throws {FileSystemError} BAD_REQUEST | BAD_GATEWAY */
function destinationOf({ headers, url = '' }: IncomingMessage): string {
  const { destination } = headers
  if (destination === undefined)
    throw badRequest('the Destination header is missing', 'Send the path or URL of the destination in it.')
  const { authority } = parseTarget(String(destination))
  const own = parseTarget(url).authority ?? headers.host
  if (authority !== undefined && authority.toLowerCase() !== own?.toLowerCase()) {
    const advice = 'Name a destination on this server, or fetch the file and store it there.'
    throw new FileSystemError('BAD_GATEWAY', `the destination is on another server: ${authority}`, advice)
  }
  return nameOfUrl(String(destination))
}

function forbidden(message: string): FileSystemError {
  return new FileSystemError('FORBIDDEN', message, 'Choose another destination.')
}
