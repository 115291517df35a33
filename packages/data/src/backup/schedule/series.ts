import { BackupError } from '../../rows/errors.ts'
import { type BackupHead, BackupReader, checkBackup } from '../format.ts'
import { type Archive, PARTIAL } from './archive.ts'

export interface KeptBackup {
  readonly name: string
  /** The wall time at which it was started. */
  readonly atMs: number
}

/** The time in a name, such as 2027-01-31T03-00-00.000Z. A file name has no colons. */
const TIME = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.backup$/

/** The backups of another cluster are kept this long. It may be a predecessor, or one that shares the archive by mistake. */
const FOREIGN_MS = 30 * 24 * 3_600_000

/** The backups with one name in an archive. Other files are never touched. */
export class Series {
  readonly archive: Archive
  readonly #prefix: string
  /** The ids of the keyspaces in each backup, by its name. They identify the cluster that has made it. */
  #ids = new Map<string, readonly string[]>()

  constructor(archive: Archive, name: string) {
    this.archive = archive
    this.#prefix = `${name}-`
  }

  /** The newest comes first. */
  async list(): Promise<readonly KeptBackup[]> {
    return this.#parse(await this.archive.list(this.#prefix))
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
      await checkBackup(this.archive.read(name))
    } catch (error) {
      // A failure here would hide the cause.
      await Promise.allSettled([this.archive.remove(name)])
      throw error
    }
    return { name, atMs }
  }

  /**
   * Deletes what is older than a good backup: all but `keep - 1` backups, and the files of interrupted ones.
   *
   * @returns a backup that another cluster has made since the previous one of this cluster; null if there is none
   */
  async prune(good: KeptBackup, keep: number): Promise<KeptBackup | null> {
    const names = await this.archive.list(this.#prefix)
    const isOlder = ({ atMs }: KeptBackup): boolean => atMs < good.atMs
    const older = this.#parse(names).filter(isOlder)
    const own = await this.#madeWith(good, older)
    const foreign = older.filter((kept) => !own.includes(kept))
    const isOutdated = (kept: KeptBackup): boolean =>
      kept.atMs < good.atMs - FOREIGN_MS && older.indexOf(kept) >= keep - 1
    for (const { name } of [...own.slice(keep - 1), ...foreign.filter(isOutdated)]) await this.archive.remove(name)
    const interrupted = names.filter((name) => name.endsWith(PARTIAL)).map((name) => name.slice(0, -PARTIAL.length))
    for (const { name } of this.#parse(interrupted).filter(isOlder)) await this.archive.remove(name + PARTIAL)
    return own.length > 0 && own[0] !== older[0] ? older[0]! : null
  }

  /** Selects the backups of the cluster that has made `good`, and those that no cluster can use. */
  async #madeWith(good: KeptBackup, backups: readonly KeptBackup[]): Promise<readonly KeptBackup[]> {
    const known = new Map<string, readonly string[]>()
    for (const kept of [good, ...backups]) known.set(kept.name, this.#ids.get(kept.name) ?? (await this.#idsOf(kept)))
    this.#ids = known
    const isOwn = (ids: readonly string[]): boolean =>
      ids.length === 0 || ids.some((id) => known.get(good.name)!.includes(id))
    return backups.filter(({ name }) => isOwn(known.get(name)!))
  }

  async #idsOf(kept: KeptBackup): Promise<readonly string[]> {
    try {
      return (await this.headOf(kept)).keyspaces.map(({ id }) => id)
    } catch (error) {
      if (error instanceof BackupError && error.reason === 'corrupt') return []
      throw error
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
