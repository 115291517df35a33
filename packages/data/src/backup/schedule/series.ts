import { type BackupHead, BackupReader, checkBackup } from '../format.ts'
import { type Archive, PARTIAL } from './archive.ts'

export interface KeptBackup {
  readonly name: string
  /** The wall time at which it was started. */
  readonly atMs: number
}

/** The time in a name, such as 2027-01-31T03-00-00.000Z. A file name has no colons. */
const TIME = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.backup$/

/** The backups of one cluster in an archive. Their names are all that is known of them, and other files are never touched. */
export class Series {
  readonly archive: Archive
  readonly #prefix: string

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

  /** Deletes what is older than a good backup: all but `keep - 1` backups, and the files of interrupted ones. */
  async prune(good: KeptBackup, keep: number): Promise<void> {
    const names = await this.archive.list(this.#prefix)
    const isOlder = ({ atMs }: KeptBackup): boolean => atMs < good.atMs
    const expired = this.#parse(names)
      .filter(isOlder)
      .slice(keep - 1)
    for (const { name } of expired) await this.archive.remove(name)
    const interrupted = names.filter((name) => name.endsWith(PARTIAL)).map((name) => name.slice(0, -PARTIAL.length))
    for (const { name } of this.#parse(interrupted).filter(isOlder)) await this.archive.remove(name + PARTIAL)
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
