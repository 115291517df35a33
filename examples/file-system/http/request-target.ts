import { nameFromPath } from '../names/file-name.ts'

export interface Target {
  readonly path: string
  readonly query: string
  /** Host and port, if the whole URL was named. */
  readonly authority: string | undefined
}

/** The target of a request. Clients that use a proxy send the whole URL: RFC 9112, section 3.2.2. */
export function parseTarget(url: string): Target {
  // Not by URL: it would resolve `..` before anybody could refuse it.
  const [, authority, path, query = ''] = /^(?:https?:\/\/([^/?]*))?([^?]*)\??(.*)$/is.exec(url) ?? []
  return { path: path || '/', query, authority }
}

/** @throws {FileSystemError} BAD_NAME */
export function nameOfUrl(url: string): string {
  return nameFromPath(parseTarget(url).path)
}
