import { nameFromPath } from '../names/file-name.ts'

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
