import type { IncomingMessage, ServerResponse } from 'node:http'
import type { FileSystem } from '../file-system.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { isFolderName, nameFromPath } from '../names/file-name.ts'
import type { Entry, Folder } from '../names/names.ts'
import { judgeConditions, preconditionFailed } from './preconditions.ts'

/** One request, and what it needs. */
export interface Exchange {
  readonly files: FileSystem
  /** Name of a file, or of a folder with a slash at its end. */
  readonly name: string
  readonly query: URLSearchParams
  readonly request: IncomingMessage
  readonly response: ServerResponse
}

/**
 * The file or folder under a name. Some clients leave out the slash at the end of folders; then a file comes first.
 *
 * @throws {FileSystemError} NOT_FOUND
 */
export async function find({ files, name }: Pick<Exchange, 'files' | 'name'>): Promise<Entry | Folder> {
  if (isFolderName(name)) return files.statFolder(name)
  try {
    return await files.stat(name)
  } catch (error) {
    if (!isNotFound(error)) throw error
    return await files.statFolder(`${name}/`).catch((other: unknown) => {
      throw isNotFound(other) ? error : other
    })
  }
}

export async function findOrNone(exchange: Pick<Exchange, 'files' | 'name'>): Promise<Entry | Folder | undefined> {
  try {
    return await find(exchange)
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}

export function isNotFound(error: unknown): boolean {
  return error instanceof FileSystemError && error.code === 'NOT_FOUND'
}

/** @throws {FileSystemError} PRECONDITION_FAILED */
export function checkConditions({ headers }: IncomingMessage, now: Entry | Folder | undefined): void {
  const validators = now && { etag: 'sha256' in now ? `"${now.sha256}"` : '', modifiedMs: now.modifiedMs }
  if (judgeConditions(headers, false, validators) !== 'met') throw preconditionFailed()
}

export function badRequest(message: string, advice: string): FileSystemError {
  return new FileSystemError('BAD_REQUEST', message, advice)
}

/** Resolves when the client has read enough to send it more, or is gone. */
export function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off('drain', done).off('close', done)
      resolve()
    }
    response.on('drain', done).on('close', done)
  })
}

export interface Target {
  readonly path: string
  readonly query: string
  /** Host and port, if the whole URL was named. */
  readonly authority: string | undefined
}

/** The target of a request. Clients that use a proxy send the whole URL: RFC 9112, section 3.2.2. */
export function parseTarget(url: string): Target {
  // Node reads header bytes as Latin-1, and curl sends UTF-8 without percent-encoding.
  const encoded = url.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
  // Not by URL: it would resolve `..` before anybody could refuse it.
  const [, authority, path, query = ''] = /^(?:https?:\/\/([^/?]*))?([^?]*)\??(.*)$/is.exec(encoded) ?? []
  return { path: path || '/', query, authority }
}

/** @throws {FileSystemError} BAD_NAME */
export function nameOfUrl(url: string): string {
  return nameFromPath(parseTarget(url).path)
}

/** The body as it comes. The connection outlives a failure of the reader: it carries the answer. */
export function bodyOf(request: IncomingMessage, response: ServerResponse): AsyncIterable<Uint8Array> {
  // The client waits for leave to send it: RFC 9110, section 10.1.1.
  if (request.headers.expect !== undefined && request.httpVersion !== '1.0') response.writeContinue()
  return request.iterator({ destroyOnReturn: false })
}

/** How long a client may be silent that has not sent all of a refused upload, in ms. */
const SILENCE_MS = 5_000

/**
 * Sends an answer, and ends the connection only after the upload. If it ended while the client is still sending, the
 * client's system would throw the answer away: RFC 9112, section 9.6.
 */
export function answerDuringUpload(request: IncomingMessage, response: ServerResponse, answer: string): void {
  if (request.complete || !hasBody(request)) return void response.end(answer)
  response.setHeader('Connection', 'close')
  response.write(answer)
  request.once('end', () => response.end())
  request.setTimeout(SILENCE_MS, () => request.destroy())
  // The reader of a stalled upload lets go only at its next chunk. The body then flows only if it has a listener.
  request.on('data', () => {}).resume()
}

export function isRclone({ headers }: IncomingMessage): boolean {
  return headers['user-agent']?.startsWith('rclone/') === true
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}
