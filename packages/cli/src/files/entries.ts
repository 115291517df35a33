import { formatBytes } from '@troupe/files/internal'
import type { Session } from './session.ts'

/** Lists a folder. */
export async function ls({ client, terminal, isJson }: Session, folder = ''): Promise<void> {
  const path = folder.replace(/^\/+/, '')
  const listing = await client.list(path === '' || path.endsWith('/') ? path : `${path}/`)
  if (isJson) return void terminal.out(JSON.stringify(listing, null, 2))
  for (const { name, sizeBytes, modified } of listing.entries) {
    const size = sizeBytes === undefined ? '' : formatBytes(sizeBytes)
    const time = modified === undefined ? '' : modified.slice(0, 19).replace('T', ' ')
    terminal.out(`${size.padStart(10)}  ${time.padEnd(19)}  ${name}`)
  }
}

/** Shows what is known of a file. */
export async function stat({ client, terminal, isJson }: Session, given: string): Promise<void> {
  const name = given.replace(/^\/+/, '')
  const headers = await client.head(name)
  const file = {
    name,
    sizeBytes: Number(headers['content-length']),
    sha256: (headers.etag ?? '').replaceAll('"', ''),
    modified: new Date(headers['last-modified'] ?? 0).toISOString(),
    type: headers['content-type'] ?? '',
  }
  if (isJson) return void terminal.out(JSON.stringify(file, null, 2))
  for (const [key, value] of Object.entries(file)) terminal.out(`${key.padEnd(9)}  ${value}`)
}

export async function rm({ client }: Session, ...names: readonly string[]): Promise<void> {
  for (const name of names) await client.remove(name.replace(/^\/+/, ''))
}
