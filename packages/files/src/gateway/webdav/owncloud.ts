// WebDAV has no checksums, and no way to set a time. rclone uses these extensions of ownCloud and Nextcloud for both.
import { createHash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import type { FileSystem } from '../../file-system.ts'
import { FileSystemError } from '../../model/file-system-error.ts'
import type { Entry, Folder } from '../../names/names.ts'
import { badRequest } from '../exchange.ts'

const NAMESPACE = 'http://owncloud.org/ns'
/** Keys of properties. */
export const CHECKSUMS: string = `{${NAMESPACE}}checksums`

/** The time that a request gives its file or folder. @throws {FileSystemError} BAD_REQUEST */
export function modifiedMsOf({ headers }: IncomingMessage): number | undefined {
  const seconds = headers['x-oc-mtime']
  return seconds === undefined ? undefined : parseTime(String(seconds))
}

/** @returns milliseconds, in a year of four digits @throws {FileSystemError} BAD_REQUEST */
export function parseTime(seconds: string): number {
  if (/^(-\d{1,10}|\d{1,11})(\.\d+)?$/.test(seconds)) return Math.round(Number(seconds) * 1000)
  throw badRequest(`the time is ${JSON.stringify(seconds.slice(0, 50))}`, 'Send seconds since 1970, as 1700000000.5.')
}

/** The SHA-1 that a request claims for its body. Other algorithms are ignored. */
export function sha1Of({ headers }: IncomingMessage): string | undefined {
  return /\bsha1:(\S*)/.exec(String(headers['oc-checksum'] ?? '').toLowerCase())?.[1]
}

/** @throws {FileSystemError} BAD_REQUEST after the last chunk, if the body has another SHA-1 */
export async function* verified(body: AsyncIterable<Uint8Array>, sha1: string): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha1')
  for await (const bytes of body) {
    hash.update(bytes)
    yield bytes
  }
  if (hash.digest('hex') !== sha1)
    throw badRequest('the body does not match its OC-Checksum', 'Nothing was stored. Send the file again.')
}

/** Stands for a file that cannot be read. rclone takes a file without a checksum for unchanged, and would not replace it. */
const UNREADABLE = '0'.repeat(40)

/** Adds the property `checksums` to a file. */
export async function withChecksum(files: FileSystem, entry: Entry | Folder, isLost = false): Promise<Entry | Folder> {
  if (!('sha256' in entry)) return entry
  let sha1 = isLost ? UNREADABLE : entry.sha1
  sha1 ??= await files.sha1Of(entry.name).catch((error: unknown) => {
    if (error instanceof FileSystemError) return UNREADABLE
    throw error
  })
  const xml = `<checksums xmlns="${NAMESPACE}"><checksum>SHA1:${sha1}</checksum></checksums>`
  return { ...entry, properties: { ...entry.properties, [CHECKSUMS]: xml } }
}
