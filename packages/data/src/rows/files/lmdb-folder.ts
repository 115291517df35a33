import { DiskFailedError, DiskFullError } from '@troupe/core'
import { ensurePrivateFolder, folderMode } from '@troupe/core/internal/kernel'
import { checksum, DataCodec } from '@troupe/core/internal/network'
import { isShortage } from '../corrupt-file.ts'
import { type Engine, fs, LmdbFile, type Stamp } from './lmdb-file.ts'
import { PageCache } from './pages/page-cache.ts'
import type { Doubt, RowFile, RowFolder } from './row-file.ts'

/** `KEYSPACE.REPLICA.NUMBER.mdb`, with its lock and its seal. */
const FILE = /^(?<keyspace>[\w-]+)\.(?<replica>.+)\.(?<number>\d+)\.mdb(?:-lock|-seal)?$/
/** The files of preview 3, which were never read again. */
const SCRATCH_FILE = /^rows\.[\da-f]+\.mdb(-lock)?$/

/** Far more than a new file needs. */
const ROOM_BYTES = 256 * 1024
/** `checksum` skips this many bytes. */
const CHECK_BYTES = 6

const EARLIER_VERSION = 'its file was written by an earlier version'
const CHANGED = 'its file was changed, or copied, while the node was not running'
const OTHER_LOG = 'its file does not belong to its log'
/** Such a file outlives the rebuild. If the snapshot turns out to be corrupt, it may have the only intact rows. */
const MAY_BE_INTACT: readonly string[] = [EARLIER_VERSION, CHANGED, OTHER_LOG]

/** The contents of a seal. */
interface Seal extends Stamp {
  readonly note: Uint8Array
}

const codec = /* @__PURE__ */ new DataCodec()

let loading: Promise<Engine | Error> | null = null

/** Loads the package `lmdb` once. The name is no literal, so that a bundler neither includes a native addon nor fails for it. */
export function loadEngine(): Promise<Engine | Error> {
  const name = 'lmdb'
  loading ??= (import(/* webpackIgnore: true */ /* @vite-ignore */ name) as Promise<Engine>).catch(
    (error: Error) => error,
  )
  return loading
}

/** Row files in LMDB's format. The operating system caches their hot pages. */
export class LmdbFolder implements RowFolder {
  readonly #path: string
  readonly #engine: () => Promise<Engine | Error>
  readonly #cache = new PageCache()
  #isPrivate = false
  /** The listing that all share who ask while it is in progress. */
  #listing: Promise<readonly string[]> | null = null

  constructor(path: string, engine: () => Promise<Engine | Error> = loadEngine) {
    this.#path = path
    this.#engine = engine
  }

  async problem(): Promise<string | null> {
    const engine = await this.#engine()
    return engine instanceof Error ? engine.message.split('\n')[0]! : null
  }

  async create(replica: string, beside?: string): Promise<RowFile> {
    const engine = await this.#engine()
    if (engine instanceof Error) throw engine
    await fs().promises.mkdir(this.#path, { recursive: true, mode: folderMode() })
    const taken = numbersOf(replica, await fs().promises.readdir(this.#path))
    // Numbers are used again, because lmdb-js remembers each name that it has opened.
    let number = 1
    while (taken.includes(number) || this.#pathOf(replica, number) === beside) number++
    const path = this.#pathOf(replica, number)
    await this.#checkRoom(path)
    return new LmdbFile(engine, path, this.#cache, sealOf, null)
  }

  /** LMDB maps its lock file before disk space is allocated for it. On a full disk the process would die with SIGBUS. */
  async #checkRoom(path: string): Promise<void> {
    const { bavail, blocks, bsize } = await fs().promises.statfs(this.#path)
    // File systems without a size have no blocks.
    if (blocks > 0 && bavail * bsize < ROOM_BYTES) throw new DiskFullError(path, 'open')
  }

  async reopen(replica: string, accepts: (note: Uint8Array) => boolean): Promise<RowFile | Doubt | null> {
    const names = await this.#list().catch((error: Error) => doubtOf(this.#path, error))
    if ('doubt' in names) return names
    let doubt: string | null = null
    const paths = numbersOf(replica, names).map((number) => this.#pathOf(replica, number))
    const kept: string[] = []
    for (const path of paths) {
      const found = await this.#reopen(path, accepts).catch((error: Error) => doubtOf(path, error))
      if (!('doubt' in found)) {
        await discard(paths.filter((other) => other !== path))
        return found
      }
      doubt = found.doubt
      if (MAY_BE_INTACT.includes(doubt) && (await this.#hasRoomBeside(path, doubt))) kept.push(path)
      else await discard([path])
    }
    return doubt === null ? null : { doubt, rebuilt: () => discard(kept) }
  }

  /** A rebuild without room for its file would keep all rows in memory. */
  async #hasRoomBeside(path: string, doubt: string): Promise<boolean> {
    if (doubt === EARLIER_VERSION) return true
    const sizeBytes = (await LmdbFile.measure(path).catch(nothing))?.sizeBytes ?? Number.POSITIVE_INFINITY
    const { bavail, blocks, bsize } = await fs().promises.statfs(this.#path)
    return blocks === 0 || bavail * bsize > sizeBytes + ROOM_BYTES
  }

  async #reopen(path: string, accepts: (note: Uint8Array) => boolean): Promise<RowFile> {
    const [bytes, found] = await Promise.all([
      fs().promises.readFile(`${path}-seal`).catch(nothing),
      LmdbFile.measure(path).catch(nothing),
    ])
    if (bytes === null || bytes.length === 0) throw new Error('its file was being written when the node ended')
    const seal = sealIn(bytes)
    if (seal === null) throw new Error('the seal of its file is corrupt; check the disk')
    if (!('checksums' in seal)) throw new Error(EARLIER_VERSION)
    if (found?.sizeBytes !== seal.sizeBytes || found.modified !== seal.modified) throw new Error(CHANGED)
    if (!accepts(seal.note)) throw new Error(OTHER_LOG)
    const engine = await this.#engine()
    if (engine instanceof Error) throw engine
    await this.#checkRoom(path)
    return new LmdbFile(engine, path, this.#cache, sealOf, seal)
  }

  async remove(isRemoved: (replica: string) => boolean): Promise<void> {
    for (const name of await this.#list()) {
      const { keyspace, replica } = FILE.exec(name)?.groups ?? {}
      if (SCRATCH_FILE.test(name) || (keyspace !== undefined && isRemoved(`${keyspace}/${replica}`)))
        await fs().promises.rm(`${this.#path}/${name}`, { force: true })
    }
  }

  async setAside(place: string, isMeant: (replica: string) => boolean): Promise<void> {
    for (const name of await this.#list()) {
      const { keyspace, replica } = FILE.exec(name)?.groups ?? {}
      if (keyspace === undefined || !isMeant(`${keyspace}/${replica}`)) continue
      await fs().promises.mkdir(`${this.#path}/${place}`, { recursive: true, mode: folderMode() })
      await fs().promises.rename(`${this.#path}/${name}`, `${this.#path}/${place}/${name}`)
    }
  }

  removeAside(place: string): Promise<void> {
    return fs().promises.rm(`${this.#path}/${place}`, { recursive: true, force: true })
  }

  #list(): Promise<readonly string[]> {
    this.#listing ??= fs()
      .promises.readdir(this.#path)
      .then((names) => {
        // An earlier release has left it readable for all.
        if (!this.#isPrivate) ensurePrivateFolder(this.#path)
        this.#isPrivate = true
        return names
      })
      .catch((error: { readonly code?: string }) => (error.code === 'ENOENT' ? [] : Promise.reject(error)))
      .finally(() => {
        this.#listing = null
      })
    return this.#listing
  }

  #pathOf(replica: string, number: number): string {
    return `${this.#path}/${nameOf(replica)}.${number}.mdb`
  }
}

/** A file that cannot be deleted only costs space, and the next start checks it again. */
async function discard(paths: readonly string[]): Promise<void> {
  await Promise.allSettled(paths.map(LmdbFile.remove))
}

function numbersOf(replica: string, names: readonly string[]): readonly number[] {
  const prefix = `${nameOf(replica)}.`
  const own = names.filter((name) => name.startsWith(prefix))
  const numbers = own.flatMap((name) => /^(\d+)\.mdb(?:-lock|-seal)?$/.exec(name.slice(prefix.length))?.[1] ?? [])
  return [...new Set(numbers.map(Number))]
}

/** @param replica `KEYSPACE/REPLICA` */
function nameOf(replica: string): string {
  return replica.replaceAll('/', '.')
}

function sealOf(stamp: Stamp, note: Uint8Array): Uint8Array {
  const encoded = codec.encode({ ...stamp, note } satisfies Seal)
  const bytes = new Uint8Array(CHECK_BYTES + encoded.length)
  bytes.set(encoded, CHECK_BYTES)
  new DataView(bytes.buffer).setUint32(0, checksum(bytes))
  return bytes
}

function sealIn(read: Uint8Array): Seal | null {
  const bytes = new Uint8Array(read)
  const isIntact = bytes.length > CHECK_BYTES && new DataView(bytes.buffer).getUint32(0) === checksum(bytes)
  return isIntact ? (codec.decode(bytes.subarray(CHECK_BYTES)) as Seal) : null
}

/** @throws {DiskFailedError} for an error that says nothing about the file */
function doubtOf(path: string, error: Error): Doubt {
  if (isShortage(error)) throw new DiskFailedError(path, 'open', error.message, { cause: error })
  return { doubt: error.message }
}

function nothing(error: unknown): null {
  if (isShortage(error)) throw error
  return null
}
