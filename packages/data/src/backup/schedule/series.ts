import { toError } from '@troupe/core/internal'
import { BackupError } from '../../rows/errors.ts'
import { type BackupHead, BackupReader, checked } from '../format.ts'
import { type Archive, PARTIAL } from './archive.ts'

export interface KeptBackup {
  readonly name: string
  /** The wall time at which it was started. */
  readonly atMs: number
}

/** The findings of the retention. */
export interface Pruned {
  /** A backup that another cluster has made since the previous one of this cluster. */
  readonly foreign: KeptBackup | null
  /** Why a file remains that may be outdated. */
  readonly undeleted: string | null
}

/** The time in a name, such as 2027-01-31T03-00-00.000Z. A file name has no colons. */
const TIME = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.backup$/

/** The backups of another cluster are kept this long. It may be a predecessor, or one that shares the archive by mistake. */
const FOREIGN_MS = 30 * 24 * 3_600_000

/** The backups with one name in an archive. Other files are never touched. */
export class Series {
  readonly archive: Archive
  readonly #prefix: string
  /** The ids of the keyspaces in each backup, by its name. They identify the cluster that has made it. Null if it is in cold storage. */
  readonly #ids = new Map<string, readonly string[] | null>()

  constructor(archive: Archive, name: string) {
    this.archive = archive
    this.#prefix = `${name}-`
  }

  /** The newest comes first. @param retries see `Archive.list` */
  async list(retries = true): Promise<readonly KeptBackup[]> {
    return this.#parse(await this.archive.list(this.#prefix, retries))
  }

  /** Reads only the start of a backup. */
  async headOf({ name }: KeptBackup): Promise<BackupHead> {
    const reader = new BackupReader(this.archive.read(name))
    const head = await reader.head()
    await reader.close()
    return head
  }

  /** Writes a backup, and reads it back. One that is not intact is removed. */
  async add(atMs: number, chunks: AsyncIterable<Uint8Array>): Promise<KeptBackup> {
    const name = `${this.#prefix}${new Date(atMs).toISOString().replaceAll(':', '-')}.backup`
    await this.archive.write(name, chunks)
    try {
      const { head } = await checked(this.archive.read(name))
      this.#ids.set(name, idsIn(head))
    } catch (error) {
      // A failure here would hide the cause.
      await Promise.allSettled([this.archive.remove(name)])
      throw error
    }
    return { name, atMs }
  }

  /**
   * Deletes what is older than a good backup: all but `keep - 1` backups, and the files of interrupted ones. A backup that cannot be
   * read may be another cluster's, and stays as long as one of those. A file that cannot be read or deleted does not protect the others.
   */
  async prune(good: KeptBackup, keep: number): Promise<Pruned> {
    const names = await this.archive.list(this.#prefix)
    const listed = new Set(names)
    // No restore would find the backups.
    if (!listed.has(good.name))
      throw new BackupError('mismatch', `${good.name} was written, but is not listed; check the address of the backups`)
    for (const name of this.#ids.keys()) if (!listed.has(name)) this.#ids.delete(name)
    let undeleted: string | null = null
    const note = (error: unknown): void => {
      undeleted ??= toError(error).message
    }
    const isOlder = ({ atMs }: KeptBackup): boolean => atMs < good.atMs
    const older = this.#parse(names).filter(isOlder)
    for (const kept of older) if (!this.#ids.has(kept.name)) await this.#identify(kept).catch(note)

    const own = older.filter((kept) => this.#ownerOf(kept, good) === 'own')
    const others = older.slice(keep - 1).filter((kept) => this.#ownerOf(kept, good) !== 'own')
    const outdated = [...own.slice(keep - 1), ...others.filter(({ atMs }) => atMs < good.atMs - FOREIGN_MS)]
    for (const { name } of outdated) await this.archive.remove(name).catch(note)
    const interrupted = names.filter((name) => name.endsWith(PARTIAL)).map((name) => name.slice(0, -PARTIAL.length))
    for (const { name } of this.#parse(interrupted).filter(isOlder))
      await this.archive.remove(name + PARTIAL).catch(note)

    const previous = older.find((kept) => this.#ownerOf(kept, good) !== 'unknown')
    return { foreign: own.length > 0 && own[0] !== previous ? previous! : null, undeleted }
  }

  /** `own`: the cluster that has made `good` has made it, or no cluster can use it. */
  #ownerOf({ name }: KeptBackup, good: KeptBackup): 'own' | 'foreign' | 'unknown' {
    const ids = this.#ids.get(name) ?? null
    if (ids === null) return 'unknown'
    return ids.length === 0 || ids.some((id) => this.#ids.get(good.name)!.includes(id)) ? 'own' : 'foreign'
  }

  async #identify(kept: KeptBackup): Promise<void> {
    try {
      this.#ids.set(kept.name, idsIn(await this.headOf(kept)))
    } catch (error) {
      const reason = error instanceof BackupError ? error.reason : null
      if (reason !== 'corrupt' && reason !== 'cold') throw error
      this.#ids.set(kept.name, reason === 'cold' ? null : [])
    }
  }

  #parse(names: readonly string[]): readonly KeptBackup[] {
    const backups = names.flatMap((name) => {
      const [, hour, minute, second] = TIME.exec(name.slice(this.#prefix.length)) ?? []
      const atMs = new Date(`${hour}:${minute}:${second}`).getTime()
      return hour === undefined || Number.isNaN(atMs) ? [] : { name, atMs }
    })
    return backups.sort((a, b) => b.atMs - a.atMs)
  }
}

function idsIn({ keyspaces }: BackupHead): readonly string[] {
  return keyspaces.map(({ id }) => id)
}
