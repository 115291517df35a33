import { FileSystemError } from '../model/file-system-error.ts'
import { visible } from '../model/format.ts'
import { pathOfName } from '../names/file-name.ts'
import type { Listing } from '../names/names.ts'
import { drained, type Exchange } from './exchange.ts'

/** A folder as programs get it. */
export interface FolderJson {
  /** As it stands in names: `docs/`, or an empty string for the root. */
  readonly folder: string
  readonly entries: readonly EntryJson[]
  /** With a `limit`: the name to go on after, null if these are the last entries. */
  readonly next?: string | null
}

export interface EntryJson {
  /** Without the folder; of a folder with a slash at the end. */
  readonly name: string
  readonly path: string
  readonly kind: 'file' | 'folder'
  /** The time of a folder. Only a file has `modified`. */
  readonly folderModified?: string
  /** The rest of files only. */
  readonly modified?: string
  readonly sizeBytes?: number
  readonly sha256?: string
  readonly type?: string
}

/** The name that a page begins after. */
export function afterOf(folder: string, query: URLSearchParams): string | undefined {
  const after = query.get('after')
  return after === null || after === '' ? undefined : folder + after
}

export function entriesOf(folder: string, { folders, files }: Listing): EntryJson[] {
  const short = (name: string): string => name.slice(folder.length)
  return [
    ...folders.map(
      ({ name, modifiedMs }): EntryJson => ({
        name: short(name),
        path: pathOfName(name),
        kind: 'folder',
        folderModified: new Date(modifiedMs).toISOString(),
      }),
    ),
    ...files.map(({ name, sizeBytes, sha256, modifiedMs, type }): EntryJson => {
      const modified = new Date(modifiedMs).toISOString()
      return { name: short(name), path: pathOfName(name), kind: 'file', sizeBytes, sha256, modified, type }
    }),
  ]
}

/** Entries that are read at once, and the most that a client may ask for. */
const PAGE = 1_000

/** Sends the folder as `FolderJson`, page by page: it may have any number of entries. With `limit` it is one page. */
export async function answerFolderJson({ files, name: folder, query, request, response }: Exchange): Promise<void> {
  const limit = limitOf(query)
  let page = await files.list(folder, { after: afterOf(folder, query), limit: limit ?? PAGE })
  if (folder !== '') response.setHeader('X-OC-Mtime', (await files.statFolder(folder)).modifiedMs / 1000)
  response.writeHead(200, { 'Content-Type': 'application/json' })
  if (request.method === 'HEAD') return void response.end()
  response.write(`{\n  "folder": ${json(folder)},\n  "entries": [`)
  for (let separator = '\n'; ; separator = ',\n') {
    const entries = entriesOf(folder, page).map((entry) => `    ${json(entry).replaceAll('\n', '\n    ')}`)
    if (entries.length > 0 && !response.write(separator + entries.join(',\n'))) await drained(response)
    if (page.next === null || limit !== undefined || response.destroyed) break
    page = await files.list(folder, { after: page.next, limit: PAGE })
  }
  const next = limit === undefined ? '' : `,\n  "next": ${json(page.next?.slice(folder.length) ?? null)}`
  response.end(`\n  ]${next}\n}\n`)
}

function json(value: unknown): string {
  return visible(JSON.stringify(value, null, 2))
}

/** @throws {FileSystemError} BAD_REQUEST */
function limitOf(query: URLSearchParams): number | undefined {
  const text = query.get('limit')
  if (text === null) return undefined
  const limit = Number(text)
  if (Number.isInteger(limit) && limit >= 1 && limit <= PAGE) return limit
  const advice = `Send a whole number from 1 to ${PAGE}.`
  throw new FileSystemError('BAD_REQUEST', `the limit is ${JSON.stringify(text)}`, advice)
}
