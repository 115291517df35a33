import type { Clock } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { BackupError } from '../../rows/errors.ts'
import { groupLabel } from '../../shards/group-marks.ts'
import { type BackupHead, BackupReader, checked } from '../format.ts'
import { type Archive, PARTIAL } from './archive.ts'
import { areOfOneCluster, isDatedAhead, type KeptBackup, newestFirst } from './order.ts'

export interface Retention {
  readonly keep: number
  /** The types that no backup needs to have. */
  readonly omit: readonly string[]
  /** Whether the last retention has failed to delete a file. This one then ends at its first failure. */
  readonly isRetry: boolean
}

/** The findings of the retention. */
export interface Pruned {
  /** A backup that another cluster has made since the previous one of this cluster. */
  readonly foreign: KeptBackup | null
  /** Why a file remains that may be outdated. */
  readonly undeleted: string | null
  /** The types that the newest backup lacks, each with the last backup that has it. */
  readonly lastCopies: readonly { readonly type: string; readonly backup: string }[]
}

/** The time in a name, such as 2027-01-31T03-00-00.000Z. A file name has no colons. */
const TIME = /^(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)\.backup$/
/** The suffix of a file that says that the backup of this name has failed its verification. */
const REJECTED = '.rejected'

/** The backups of another cluster are kept this long. It may be a predecessor, or one that shares the archive by mistake. */
const FOREIGN_MS = 30 * 24 * 3_600_000

/** The backups with one name in an archive. Other files are never touched. */
export class Series {
  readonly archive: Archive
  /** The name of the last backup that this node has read to its end. */
  verified: string | null = null
  /** The name of the last backup that this node has started, until it has passed its verification. */
  unverified: string | null = null
  /** The backups of the last listing that have failed their verification. */
  rejected: readonly KeptBackup[] = []
  /** The number of backups in a row that have failed their verification, and could not be deleted. */
  leftovers = 0
  readonly #prefix: string
  readonly #clock: Clock
  /** By name. A string says why the head cannot be read. */
  readonly #heads = new Map<string, BackupHead | 'corrupt' | 'cold'>()
  /** The rejected backups that the archive has not let this node mark yet, each with the reason. */
  readonly #unmarked = new Map<string, string>()
  /** Added to the monotonic clock, it gives a time that has surely passed, even if the wall clock has jumped ahead. */
  #passedMs: number | null = null

  constructor(archive: Archive, name: string, clock: Clock) {
    this.archive = archive
    this.#prefix = `${name}-`
    this.#clock = clock
  }

  /** The backups that count, the newest first as far as their heads are known. @param retries see `Archive.list` */
  async list(retries = true): Promise<readonly KeptBackup[]> {
    const backups = this.#backupsIn(await this.archive.list(this.#prefix, retries))
    this.#passedMs ??= Math.min(this.#clock.wall(), backups[0]?.atMs ?? Number.POSITIVE_INFINITY) - this.#clock.now()
    await this.#mark()
    return backups
  }

  /** Like `list`, but it reads all heads, so that the order is certain. */
  async ordered(): Promise<readonly KeptBackup[]> {
    const backups = await this.list()
    if (backups.length < 2) return backups
    for (const kept of backups)
      await this.#identify(kept).catch((error) => {
        // An old backup that cannot be read must not prevent a restore, unless it may be the newest.
        if (isDatedAhead(backups[0]!, this.#clock.wall())) throw error
      })
    return this.#inOrder(backups)
  }

  /** Reads only the start of a backup. */
  async headOf(kept: KeptBackup): Promise<BackupHead> {
    const known = this.#knownHead(kept)
    if (known !== null) return known
    const reader = new BackupReader(this.archive.read(kept.name))
    const head = await reader.head()
    await reader.close()
    this.#heads.set(kept.name, head)
    return head
  }

  /** Writes a backup, and reads it back. One that is not intact is deleted, or else rejected. */
  async add(atMs: number, chunks: AsyncIterable<Uint8Array>): Promise<KeptBackup> {
    const name = `${this.#prefix}${new Date(atMs).toISOString().replaceAll(':', '-')}.backup`
    this.unverified = name
    await this.archive.write(name, chunks)
    try {
      await this.#read(name)
    } catch (error) {
      // A client may report a refused deletion as a success, so only the listing tells.
      await Promise.allSettled([this.archive.remove(name)])
      const left = await this.archive.list(name, false).catch(() => [name])
      if (left.includes(name)) {
        this.leftovers++
        await this.#reject(name, error)
      }
      throw error
    }
    this.leftovers = 0
    return { name, atMs }
  }

  /** Verifies a backup whose node may have stopped before it did. @throws {BackupError} after it has rejected a corrupt one */
  async verify({ name }: KeptBackup): Promise<void> {
    try {
      await this.#read(name)
    } catch (error) {
      const reason = error instanceof BackupError ? error.reason : null
      if (reason === 'corrupt') await this.#reject(name, error)
      if (reason !== 'cold') throw error
      this.verified = name
    }
  }

  async #read(name: string): Promise<void> {
    this.#heads.set(name, (await checked(this.archive.read(name))).head)
    this.verified = name
    if (this.unverified === name) this.unverified = null
  }

  #reject(name: string, error: unknown): Promise<void> {
    this.#unmarked.set(name, toError(error).message)
    return this.#mark()
  }

  /** The next listing retries after a failure. */
  async #mark(): Promise<void> {
    for (const [name, reason] of this.#unmarked) {
      const [written] = await Promise.allSettled([this.archive.write(name + REJECTED, lineOf(reason))])
      if (written.status === 'rejected') return
      this.#unmarked.delete(name)
    }
  }

  /**
   * Deletes what is older than a good backup: all but `keep - 1` backups, and the files of interrupted and rejected ones. A backup that
   * cannot be read may be another cluster's, and stays as long as one of those. The last backup with a type stays too.
   */
  async prune(good: KeptBackup, { keep, omit, isRetry }: Retention): Promise<Pruned> {
    const names = await this.archive.list(this.#prefix)
    const listed = new Set(names)
    // No restore would find the backups.
    if (!listed.has(good.name))
      throw new BackupError('mismatch', `${good.name} was written, but is not listed; check the address of the backups`)
    for (const name of this.#heads.keys()) if (!listed.has(name)) this.#heads.delete(name)
    let undeleted: string | null = null
    const note = (error: unknown): void => {
      undeleted ??= toError(error).message
    }
    for (const kept of this.#backupsIn(names)) await this.#identify(kept).catch(note)
    const all = this.#backupsIn(names)
    const older = all.slice(all.findIndex(({ name }) => name === good.name) + 1)

    const own = older.filter((kept) => this.#ownerOf(kept, good) === 'own')
    const others = older.slice(keep - 1).filter((kept) => this.#ownerOf(kept, good) !== 'own')
    const expiryMs = Math.min(good.atMs, this.#passedMs! + this.#clock.now()) - FOREIGN_MS
    const lastCopies = this.#lastCopies(good, older, omit)
    const outdated = [...own.slice(keep - 1), ...others.filter(({ atMs }) => atMs < expiryMs)]
      .map(({ name }) => name)
      .filter((name) => lastCopies.every(({ backup }) => backup !== name))
    const ended = (suffix: string): readonly string[] =>
      this.#parse(names, suffix)
        .filter((kept) => kept.atMs < good.atMs || isDatedAhead(kept, this.#clock.wall()))
        .map(({ name }) => name)
    const removals = [
      ...outdated.toReversed().map((name) => () => this.archive.remove(name)),
      ...ended(PARTIAL).map((name) => () => this.archive.remove(name + PARTIAL)),
      ...ended(REJECTED).map((name) => () => this.#removeRejected(name, listed.has(name))),
    ]
    for (const remove of removals) if (!isRetry || undeleted === null) await remove().catch(note)

    const previous = older.find((kept) => this.#ownerOf(kept, good) !== 'unknown')
    return { foreign: own.length > 0 && own[0] !== previous ? previous! : null, undeleted, lastCopies }
  }

  /** The mark outlasts its backup. */
  async #removeRejected(name: string, exists: boolean): Promise<void> {
    if (exists) await this.archive.remove(name)
    if (!(await this.archive.list(name)).includes(name)) await this.archive.remove(name + REJECTED)
  }

  #lastCopies(good: KeptBackup, older: readonly KeptBackup[], omit: readonly string[]): Pruned['lastCopies'] {
    const settled = new Set(omit)
    const lastCopies: Pruned['lastCopies'][number][] = []
    for (const kept of [good, ...older]) {
      const { keyspaces = [], groups = [], deleted = [] } = this.#knownHead(kept) ?? {}
      const labelled = groups.map(({ name }) => ({ name: groupLabel(name), isTimed: false }))
      for (const { name, isTimed } of [...keyspaces, ...labelled]) {
        // The backups of an engine have each type until it is deleted.
        const isDeleted = isTimed === true && this.#ownerOf(kept, good) === 'own'
        if (kept !== good && !settled.has(name) && !isDeleted) lastCopies.push({ type: name, backup: kept.name })
        settled.add(name)
      }
      for (const name of deleted) settled.add(name)
    }
    return lastCopies
  }

  /** `own`: the cluster that has made `good` has made it, or no cluster can use it. */
  #ownerOf({ name }: KeptBackup, good: KeptBackup): 'own' | 'foreign' | 'unknown' {
    const head = this.#heads.get(name) ?? 'cold'
    if (head === 'cold') return 'unknown'
    return head === 'corrupt' || areOfOneCluster(head, this.#knownHead(good)!) ? 'own' : 'foreign'
  }

  #knownHead({ name }: KeptBackup): BackupHead | null {
    const head = this.#heads.get(name)
    return typeof head === 'object' ? head : null
  }

  async #identify(kept: KeptBackup): Promise<void> {
    if (this.#heads.has(kept.name)) return
    try {
      await this.headOf(kept)
    } catch (error) {
      const reason = error instanceof BackupError ? error.reason : null
      if (reason !== 'corrupt' && reason !== 'cold') throw error
      this.#heads.set(kept.name, reason)
    }
  }

  #backupsIn(names: readonly string[]): readonly KeptBackup[] {
    const listed = new Set(names)
    const counts = ({ name }: KeptBackup): boolean => !listed.has(name + REJECTED) && !this.#unmarked.has(name)
    const all = this.#parse(names, '')
    this.rejected = all.filter((kept) => !counts(kept))
    return this.#inOrder(all.filter(counts))
  }

  #inOrder(backups: readonly KeptBackup[]): readonly KeptBackup[] {
    return newestFirst(backups, (kept) => this.#knownHead(kept), this.#clock.wall())
  }

  /** The backups that have a file with a suffix. */
  #parse(files: readonly string[], suffix: string): readonly KeptBackup[] {
    return files
      .filter((file) => file.endsWith(suffix))
      .flatMap((file) => {
        const name = file.slice(0, file.length - suffix.length)
        const [, hour, minute, second] = TIME.exec(name.slice(this.#prefix.length)) ?? []
        const atMs = new Date(`${hour}:${minute}:${second}`).getTime()
        return hour === undefined || Number.isNaN(atMs) ? [] : { name, atMs }
      })
  }
}

async function* lineOf(text: string): AsyncGenerator<Uint8Array, void, undefined> {
  yield new TextEncoder().encode(`${text}\n`)
}
