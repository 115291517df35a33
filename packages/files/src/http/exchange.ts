import type { IncomingMessage, ServerResponse } from 'node:http'
import type { FileSystem } from '../file-system.ts'
import { FileSystemError } from '../file-system-error.ts'
import { isFolderName } from '../names/file-name.ts'
import type { Entry, Folder } from '../names/names.ts'
import { judgeConditions, preconditionFailed } from './preconditions.ts'

/** One request, and what it needs. */
export interface Exchange {
  readonly files: FileSystem
  /** See `GatewayOptions`. */
  readonly isPutAlways201: boolean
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
