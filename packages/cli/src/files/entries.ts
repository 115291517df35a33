import { formatBytes, type GatewayClient, GatewayError, isFolderName } from '@troupe/files/internal'
import { confirms } from '../confirm.ts'
import { CommandError } from '../terminal.ts'
import type { Session } from './session.ts'

type Listing = Awaited<ReturnType<GatewayClient['list']>>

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

/** Deletes files and folders. For a folder with files it asks on a terminal, and needs `--recursive` in a script. */
export async function rm({ client, terminal, isRecursive }: Session, ...names: readonly string[]): Promise<void> {
  const hasUser = Reflect.get(terminal.input ?? process.stdin, 'isTTY') === true && terminal.progress !== undefined
  for (const given of names) {
    const name = given.replace(/^\/+/, '')
    // The gateway refuses the root.
    const files = isRecursive || name === '' ? 0 : await filesBelow(client, name)
    const what = `the folder ${JSON.stringify(name)} with ${files} ${files === 1 ? 'file' : 'files'}`
    if (files > 0 && !hasUser) throw new CommandError(`Refused to delete ${what}. Pass --recursive if you mean that.`)
    if (files > 0 && !(await confirms(`Delete ${what}? That cannot be undone.`, terminal)))
      throw new CommandError(`${JSON.stringify(name)} was not deleted. Answer "yes", or pass --recursive.`)
    await client.remove(name, isRecursive || files > 0)
  }
}

/** @returns 0 for a file, which hides a folder of the same name */
async function filesBelow(client: GatewayClient, name: string): Promise<number> {
  if (!isFolderName(name) && (await isFile(client, name))) return 0
  const folders = [isFolderName(name) ? name : `${name}/`]
  let count = 0
  for (const folder of folders)
    for (const entry of await entriesOf(client, folder)) {
      if (entry.kind === 'file') count++
      else folders.push(folder + entry.name)
    }
  return count
}

/** A folder redirects the request. The listing that follows reports any other refusal, with a body that explains it. */
async function isFile(client: GatewayClient, name: string): Promise<boolean> {
  try {
    await client.head(name)
    return true
  } catch (error) {
    if (error instanceof GatewayError && error.status < 500) return false
    throw error
  }
}

/** @returns none if the folder has vanished, or if its name is invalid. Any other refusal could hide files */
async function entriesOf(client: GatewayClient, folder: string): Promise<Listing['entries']> {
  try {
    return (await client.list(folder)).entries
  } catch (error) {
    if (error instanceof GatewayError && [400, 404].includes(error.status)) return []
    throw error
  }
}
