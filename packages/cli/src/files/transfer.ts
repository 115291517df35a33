import { isUtf8 } from 'node:buffer'
import { createHash, randomUUID } from 'node:crypto'
import type { Stats } from 'node:fs'
import { type FileHandle, lstat, mkdir, open, readdir, rename, rm, stat, utimes } from 'node:fs/promises'
import type { IncomingHttpHeaders } from 'node:http'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { GatewayClient, GatewayError } from '@troupe/files/internal'
import { isFolderName, makeFolder } from '@troupe/files/internal'
import { explain } from './failures.ts'
import { Progress } from './progress.ts'
import type { Session } from './session.ts'

/** Requests in flight. */
const CONCURRENCY = 8

/** A file or folder, by its name in the file system and its path on this machine. */
interface Item {
  readonly name: string
  readonly path: string
}

/** Stores a file or a folder. */
export async function put(session: Session, source: string, given?: string): Promise<void> {
  const { client } = session
  const path = localPath(session, source)
  const found = await stat(path)
  const base = basename(resolve(path))
  let name = given?.replace(/^\/+/, '') ?? base
  if (found.isDirectory()) name = name.replace(/\/+$/, '')
  // As with cp: into a folder a file goes under its own name.
  else if (isFolderName(name)) name += base
  const transfer = new Transfer('stored', session)
  await findLocal(transfer, { name, path }, found)
  await transfer.run(
    (file, progress) => storeFile(client, file, progress),
    async (folder) => client.putFolder(folder.name, Math.round((await stat(folder.path)).mtimeMs)),
  )
}

/** Fetches a file or a folder. */
export async function get(session: Session, given: string, target?: string): Promise<void> {
  const { client } = session
  const name = given.replace(/^\/+/, '')
  if (target === '-') return print(session, name)
  const { 'content-length': length } = await client.head(name)
  const path = localPath(session, target ?? (isFolderName(name) ? '.' : basename(name)))
  const transfer = new Transfer('fetched', session)
  if (isFolderName(name)) {
    // An existing target, such as /tmp, may belong to another user, and does not get the folder's time.
    const isNew = (await stat(path).catch(() => null)) === null
    if (isNew && name !== '') transfer.folders.push({ name, path })
    await makeFolder(path)
    await findRemote(transfer, client, { name, path })
  } else {
    await makeFolder(dirname(path))
    transfer.files.push({ name, path, sizeBytes: Number(length) })
  }
  await transfer.run(
    (file, progress) => fetchFile(client, file, progress),
    async (folder) => setTime(folder.path, await client.head(folder.name)),
  )
}

/** The work of one `put` or `get`. It continues past an item that fails, and lists it. */
class Transfer {
  readonly files: (Item & { readonly sizeBytes: number })[] = []
  readonly folders: Item[] = []
  readonly #verb: 'stored' | 'fetched'
  readonly #session: Session
  readonly #failures: string[] = []

  constructor(verb: 'stored' | 'fetched', session: Session) {
    this.#verb = verb
    this.#session = session
  }

  /** @throws only if the gateway fails as a whole, so that all other items would fail too */
  async attempt({ path }: Item, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      const { status, syscall, code } = error as Partial<GatewayError & NodeJS.ErrnoException>
      const isLocal = code === undefined || (syscall !== undefined && 'path' in Object(error))
      const isRefused = status !== undefined && status < 500 && status !== 401
      if (!isLocal && !isRefused) await this.#session.client.check()
      this.#failures.push(`not ${this.#verb}: ${JSON.stringify(path)}: ${explain(error)}`)
    }
  }

  /** @param copyFile returns the number of bytes @throws after all items, if one has failed */
  async run(
    copyFile: (file: Item, progress: Progress) => Promise<number>,
    finishFolder: (folder: Item) => Promise<void>,
  ): Promise<void> {
    const { terminal } = this.#session
    const progress = new Progress(this.#verb === 'stored' ? 'storing' : 'fetching', this.files, terminal)
    let count = 0
    let bytes = 0
    try {
      await this.#each(this.files, async (file) => {
        const copied = await copyFile(file, progress)
        bytes += copied
        count++
        progress.fileDone()
      })
      // Last, because a new file changes the time of its folder.
      await this.#each(this.folders, finishFolder)
    } finally {
      progress.end()
      for (const failure of this.#failures.sort()) terminal.err(failure.replaceAll('\n', '\\n'))
    }
    terminal.out(`${this.#verb} ${count} file${count === 1 ? '' : 's'}, ${bytes} bytes`)
    const { length } = this.#failures
    if (length > 0) throw new Error(`${length} ${length === 1 ? 'entry was' : 'entries were'} not ${this.#verb}`)
  }

  async #each(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<void> {
    const waiting = items.values()
    const fatal: unknown[] = []
    const worker = async (): Promise<void> => {
      for (const item of waiting) {
        if (fatal.length > 0) return
        await this.attempt(item, () => work(item)).catch((error: unknown) => fatal.push(error))
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, worker))
    if (fatal.length > 0) throw fatal[0]
  }
}

async function findLocal(transfer: Transfer, { name, path }: Item, found: Stats): Promise<void> {
  if (found.isFile()) return void transfer.files.push({ name, path, sizeBytes: found.size })
  if (found.isSymbolicLink()) throw new Error('it is a symbolic link; name it as the SOURCE to store its target')
  if (!found.isDirectory()) throw new Error(`${path} is neither a file nor a folder`)
  const folder = name === '' ? '' : `${name}/`
  for (const part of await readdir(path, 'buffer')) {
    const child = { name: `${folder}${part}`, path: join(path, part.toString()) }
    await transfer.attempt(child, async () => {
      if (!isUtf8(part)) throw new Error('its name is not in UTF-8; rename it')
      await findLocal(transfer, child, await lstat(child.path))
    })
  }
  if (folder !== '') transfer.folders.push({ name: folder, path })
}

async function storeFile(client: GatewayClient, { name, path }: Item, progress: Progress): Promise<number> {
  const file = await open(path)
  try {
    const { mtimeMs } = await file.stat()
    return (await client.put(name, counted(file, progress), null, Math.round(mtimeMs))).sizeBytes
  } finally {
    await file.close()
  }
}

/** Under Yarn's Plug'n'Play, a stream and its handle would both close the descriptor. */
async function* counted(file: FileHandle, progress: Progress): AsyncGenerator<Uint8Array> {
  for (;;) {
    const { buffer, bytesRead } = await file.read({ buffer: Buffer.allocUnsafe(256 * 1024) })
    if (bytesRead === 0) return
    progress.add(bytesRead)
    yield buffer.subarray(0, bytesRead)
  }
}

/** Also creates the folders on this machine. */
async function findRemote(transfer: Transfer, client: GatewayClient, folder: Item): Promise<void> {
  for (const { name, kind, sizeBytes = 0 } of (await client.list(folder.name)).entries) {
    const part = name.replace(/\/$/, '')
    const child = { name: folder.name + name, path: join(folder.path, part) }
    await transfer.attempt(child, async () => {
      if (part === '' || part === '.' || part === '..' || part.includes('/') || part.includes(sep))
        throw new Error(`the name ${JSON.stringify(name)} would leave its folder`)
      if (kind === 'file') return void transfer.files.push({ ...child, sizeBytes })
      await mkdir(child.path, { recursive: true })
      await findRemote(transfer, client, child)
      transfer.folders.push(child)
    })
  }
}

/** Under its name the file is there as a whole or not at all. */
async function fetchFile(client: GatewayClient, { name, path }: Item, progress: Progress): Promise<number> {
  const response = await client.get(name)
  // The file's own name may have no room for a suffix.
  const part = join(dirname(path), `.${randomUUID()}.part`)
  const hash = createHash('sha256')
  async function writeTo(file: FileHandle): Promise<void> {
    // Under Yarn's Plug'n'Play, `writeFile` takes no iterable.
    for await (const bytes of response) {
      hash.update(bytes)
      progress.add(bytes.length)
      await file.writeFile(bytes)
    }
  }
  try {
    const file = await open(part, 'w')
    await writeTo(file).finally(() => file.close())
    if (response.headers.etag !== `"${hash.digest('hex')}"`) throw new Error('it came damaged; fetch it again')
    await setTime(part, response.headers)
    const { size } = await stat(part)
    await rename(part, path)
    return size
  } catch (error) {
    response.destroy()
    await rm(part, { force: true })
    throw error
  }
}

async function setTime(path: string, { 'x-oc-mtime': seconds }: IncomingHttpHeaders): Promise<void> {
  if (seconds !== undefined) await utimes(path, new Date(), new Date(Math.round(Number(seconds) * 1000)))
}

async function print({ client, terminal }: Session, name: string): Promise<void> {
  await pipeline(await client.get(name), terminal.output ?? process.stdout, { end: false }).catch(
    (error: NodeJS.ErrnoException) => {
      // The reader has had enough, as `head` does.
      if (error.code !== 'EPIPE') throw error
    },
  )
}

/** A path stays as it was typed where possible, because messages quote it. */
function localPath({ terminal }: Session, path: string): string {
  return terminal.folder === process.cwd() ? path : resolve(terminal.folder, path)
}
