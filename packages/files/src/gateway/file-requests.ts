import type { IncomingMessage, ServerResponse } from 'node:http'
import type { FileSystem } from '../file-system.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { visible } from '../model/format.ts'
import { MAX_INLINE_BYTES, type Manifest } from '../model/manifest.ts'
import { mediaTypeOf } from '../model/media-type.ts'
import { isFolderName, pathOfName } from '../names/file-name.ts'
import { badRequest, bodyOf, checkConditions, type Exchange, find, isNotFound, isRclone } from './exchange.ts'
import { conditionsOf, isSameVersion, judgeConditions, preconditionFailed, type Validators } from './preconditions.ts'
import { checkIfAndLocks, touchedByWrite } from './webdav/if-header.ts'
import { modifiedMsOf, sha1Of, verified } from './webdav/owncloud.ts'
import { depthOf } from './webdav/xml.ts'

/**
 * Types that browsers show in a viewer which fails in a sandbox. All other files get one: a stored page or SVG image must not run
 * scripts, which could read and delete every file. A type that ends with `+xml`, or is a list, can be shown as a page.
 */
const HAS_VIEWER = /^(?:application\/pdf|(?:audio|video)\/[\w.-]+)$/

/** Sends a file or a part of it, as fast as the client reads. */
export async function answerGet({ files, name, request, response }: Exchange): Promise<void> {
  let manifest: Manifest
  try {
    manifest = await files.stat(name)
  } catch (error) {
    if (await isFolder(files, name, error)) return redirect(request, response, pathOfName(`${name}/`))
    throw error
  }
  const validators = validatorsOf(manifest)
  const verdict = judgeConditions(request.headers, true, validators)
  if (verdict === 'failed') throw preconditionFailed()
  response.setHeader('ETag', validators.etag)
  response.setHeader('Last-Modified', new Date(manifest.modifiedMs).toUTCString())
  response.setHeader('X-OC-Mtime', manifest.modifiedMs / 1000)
  response.setHeader('Accept-Ranges', 'bytes')
  if (!HAS_VIEWER.test(manifest.type)) response.setHeader('Content-Security-Policy', 'sandbox')
  if (verdict === 'unmodified') return void response.writeHead(304).end()
  // Only GET has ranges: RFC 9110, section 14.2.
  const isWhole = request.method === 'HEAD' || !isSameVersion(request.headers['if-range'], validators)
  const { start, end } = isWhole
    ? { start: 0, end: manifest.sizeBytes }
    : chooseRange(manifest, request.headers.range, response)
  response.setHeader('Content-Type', manifest.type)
  response.setHeader('Content-Length', end - start)
  if (request.method === 'HEAD') response.end()
  else await send(files.read(manifest, start, end, { borrows: true, isWanted: () => !response.destroyed }), response)
}

/** Stores the body as it comes. A body that is cut off leaves no trace in the names. */
export async function answerPut(exchange: Exchange): Promise<void> {
  const { files, name, query, request, response } = exchange
  checkContent(request)
  const modifiedMs = modifiedMsOf(request)
  const sha1 = sha1Of(request)
  const isMet = await conditionsOn(exchange)
  let isNew = true
  // The last call sees the version that the write replaces.
  const only = (now: Manifest | undefined): boolean => {
    isNew = now === undefined
    return isMet?.(now) ?? true
  }
  const checkLocks = (): Promise<void> => checkIfAndLocks(exchange, () => touchedByWrite(exchange))
  // The check after the body decides. This one only spares the client a useless upload.
  const isSmall = Number(request.headers['content-length']) <= MAX_INLINE_BYTES
  if (!isSmall || request.headers.expect !== undefined) await checkLocks()
  const sent = bodyOf(request, response)
  const content = followedBy(sha1 === undefined ? sent : verified(sent, sha1), checkLocks)
  const makeFolders = query.has('parents') || 'implied'
  const manifest = await files.put(name, content, mediaTypeOf(name), { only, makeFolders, modifiedMs, sha1 })
  const body = visible(JSON.stringify({ name, sizeBytes: manifest.sizeBytes, sha256: manifest.sha256 }))
  // RFC 9110, section 9.3.4.
  response.writeHead(isNew ? 201 : 200, {
    'Content-Type': 'application/json',
    'Content-Length': Buffer.byteLength(body) + 1,
    ETag: validatorsOf(manifest).etag,
    ...(modifiedMs !== undefined && { 'X-OC-Mtime': 'accepted' }),
    ...(isNew && { Location: pathOfName(name) }),
  })
  response.end(`${body}\n`)
}

/** Somebody may have taken a lock during a long upload: that is found out before the name changes. */
async function* followedBy(body: AsyncIterable<Uint8Array>, check: () => Promise<void>): AsyncGenerator<Uint8Array> {
  yield* body
  await check()
}

/** Deletes a file, or a folder with all that is in it. `Depth: 0` spares a folder with entries. */
export async function answerDelete(exchange: Exchange): Promise<void> {
  const { files, request, response } = exchange
  const { name } = await find(exchange)
  if (name === '') throw badRequest('the root cannot be deleted', 'Delete the folders in it.')
  // rclone ends the path of a folder with a slash, so without one it means a file.
  const meansFile = isRclone(request) && !isFolderName(exchange.name)
  if (isFolderName(name)) checkConditions(request, await files.statFolder(name))
  const only = isFolderName(name) ? undefined : await conditionsOn(exchange)
  await checkIfAndLocks(exchange, async () => [{ name, isTree: true, isMember: true }])
  if (isFolderName(name)) await files.removeFolder(name, !meansFile && depthOf(request, 'infinity') === 'infinity')
  else await files.remove(name, { only })
  await files.locks.removeBelow(name)
  response.writeHead(204).end()
}

function validatorsOf({ sha256, modifiedMs }: Manifest): Validators {
  return { etag: `"${sha256}"`, modifiedMs }
}

/** @throws {FileSystemError} when the body is not all of the file, byte by byte */
function checkContent({ headers }: IncomingMessage): void {
  if (headers['content-range'] !== undefined) {
    const advice = 'Send all of the file, without Content-Range: an upload cannot be resumed.'
    throw new FileSystemError('BAD_REQUEST', `the body is a part of a file: ${headers['content-range']}`, advice)
  }
  const coding = headers['content-encoding'] ?? 'identity'
  if (coding.trim().toLowerCase() !== 'identity') {
    const advice = 'Send the file as it is, without Content-Encoding.'
    throw new FileSystemError('UNSUPPORTED_MEDIA_TYPE', `the body is encoded: ${coding}`, advice)
  }
}

/**
 * The conditions of a change, which is judged by them. They are judged before as well: a body may be long.
 *
 * @throws {FileSystemError} PRECONDITION_FAILED
 */
async function conditionsOn({
  files,
  name,
  request,
}: Exchange): Promise<((now: Manifest | undefined) => boolean) | undefined> {
  const { method } = request
  const isMet = conditionsOf(request.headers)
  if (isMet === undefined) return undefined
  // Without a condition the request would be answered 404, so it is with one: RFC 9110, section 13.2.1.
  const only = (now: Manifest | undefined): boolean =>
    (now === undefined && method === 'DELETE') || isMet(now && validatorsOf(now))
  const now = await files.stat(name).catch((error: unknown) => {
    if (isNotFound(error)) return undefined
    throw error
  })
  if (!only(now)) throw preconditionFailed()
  return only
}

/** Sets status and headers of a part. @throws {FileSystemError} when the file has none of it */
function chooseRange({ sizeBytes }: Manifest, range: string | undefined, response: ServerResponse): ByteRange {
  const wanted = parseRange(range, sizeBytes)
  if (wanted === null) return { start: 0, end: sizeBytes }
  if (wanted === 'unsatisfiable') {
    response.setHeader('Content-Range', `bytes */${sizeBytes}`)
    const advice = `The file has ${sizeBytes} bytes: request a range within them.`
    throw new FileSystemError('RANGE_NOT_SATISFIABLE', `no bytes in the range ${range}`, advice)
  }
  response.statusCode = 206
  response.setHeader('Content-Range', `bytes ${wanted.start}-${wanted.end - 1}/${sizeBytes}`)
  return wanted
}

async function send(content: AsyncIterable<Uint8Array>, response: ServerResponse): Promise<void> {
  for await (const bytes of content) {
    if (!response.destroyed) await written(bytes, response)
    if (response.destroyed) return
  }
  response.end()
}

/** Resolves when the socket no longer needs the bytes, or the client is gone. */
function written(bytes: Uint8Array, response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    response.once('close', resolve)
    response.write(bytes, () => {
      response.off('close', resolve)
      resolve()
    })
  })
}

async function isFolder(files: FileSystem, name: string, error: unknown): Promise<boolean> {
  if (!isNotFound(error)) return false
  return files.statFolder(`${name}/`).then(
    () => true,
    () => false,
  )
}

function redirect({ url = '' }: IncomingMessage, response: ServerResponse, location: string): void {
  const query = url.includes('?') ? url.slice(url.indexOf('?')) : ''
  response.writeHead(302, { Location: location + query }).end()
}

/** Part of a file: the last byte is not included. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

/**
 * Parses a Range header.
 *
 * @returns null when the whole file is to be sent: no header, another unit, several ranges or a malformed one;
 *   `unsatisfiable` when the file has none of those bytes
 * @see RFC 9110, section 14
 */
export function parseRange(header: string | undefined, sizeBytes: number): ByteRange | 'unsatisfiable' | null {
  const found = /^bytes=(\d*)-(\d*)$/i.exec(header?.trim() ?? '')
  if (found === null) return null
  const [, first = '', last = ''] = found
  if (first === '' && last === '') return null
  if (first === '') {
    if (Number(last) === 0) return 'unsatisfiable'
    // The end of an empty file is all of it, and 206 could not say where that lies.
    return sizeBytes === 0 ? null : { start: Math.max(0, sizeBytes - Number(last)), end: sizeBytes }
  }
  const start = Number(first)
  if (last !== '' && Number(last) < start) return null
  if (start >= sizeBytes) return 'unsatisfiable'
  return { start, end: last === '' ? sizeBytes : Math.min(Number(last) + 1, sizeBytes) }
}
