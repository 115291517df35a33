import { type Disk, type DiskFile, DiskFullError, FileClosedError, FileNotFoundError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import type { SnapshotId } from '../core/message.ts'
import type { Entry, EntryId } from '../core/raft-log.ts'
import type { Persist } from '../core/ready.ts'
import { RaftStorageDamagedError } from '../errors.ts'
import type { Sleep } from '../storage.ts'
import { numbersOf } from './file-record.ts'
import { GroupLog } from './group-log.ts'
import { LogContent, type LogStep, type SmallSnapshot, stepRecord } from './log-step.ts'
import { type InvalidTail, readLog, type Segment } from './recovery.ts'
import type { ScrubbedFile } from './scrubbing.ts'
import { LOG_START, SyncedFile } from './synced-file.ts'

/** The names of the files of a log. */
export interface LogNames {
  /** The files of the log are called `LOG.1`, `LOG.2` and so on. The lock is called `LOG`. */
  readonly log: string
  /** Snapshots of a group are called `SNAPSHOTS.1`, `SNAPSHOTS.2` and so on. */
  readonly snapshotsOf: (group: string) => string
}

interface LogListener {
  readonly written: () => void
  readonly warn: (message: string) => void
  /** Resolves when an append is to be tried again, and rejects if it is not. */
  readonly awaitRoom: (error: DiskFullError) => Promise<void>
}

/** A change of the log of one group. With a `snapshot`, the log restarts behind it. */
interface LogWrite extends Omit<Persist, 'token' | 'snapshot'> {
  readonly snapshot: EntryId | null
  readonly saved?: SmallSnapshot
}

/** Writes that share a sync. */
interface Batch {
  readonly writes: Map<string, LogWrite[]>
  bytes: number
  readonly done: Promise<void>
}

/** A record has to fit into memory, whatever a thousand groups write at once. */
const BATCH_BYTES = 16 * 1024 * 1024
/** How much is copied between two batches, which it delays. */
const COPY_BYTES = 256 * 1024
/** The files may have twice the size of what the groups need, and this many more. */
const SPARE_SEGMENTS = 4
/** `reclaim` leaves this much instead. */
const SPARE_BYTES = 1024 * 1024
/** The synced size is recorded this long after a write, so that no write waits for a second sync. */
const RECORD_MS = 1_000
/** While the log is busy, a record waits for this many syncs, so that it takes little from a slow disk. */
const BUSY_SYNCS = 20

/**
 * A log from its opening to its end or first failure, in files that are each whole and durable before the next one begins. Writes that
 * arrive while another one is in progress are written together, with one sync.
 */
export class OpenLog {
  readonly #disk: Disk
  readonly #names: LogNames
  readonly #segmentBytes: number
  readonly #listener: LogListener
  readonly #syncedFile: SyncedFile
  readonly #codec = new DataCodec()
  readonly #serial = new Serial()
  readonly #groups = new Map<string, GroupLog>()
  readonly #segments: Segment[] = []
  /** The last segment. */
  #file: DiskFile | null = null
  /** How much of `#file` is on disk. 0 <= durableBytes <= size of the file. */
  #durableBytes = 0
  /** How far a crash leaves the log intact. */
  #synced = LOG_START
  /** Whether a crash leaves the last segment under its name. */
  #isNameDurable = true
  /** Collects writes until the one before is done. */
  #batch: Batch | null = null
  /** Why nothing can be written: the log is closed, or a write has failed and nothing may follow the gap. */
  #failure: unknown = null
  /** The batches that are waiting or in progress. */
  #pendingBatches = 0
  #syncsSinceRecord = 0
  #isCleaning = false
  #hasUnmarkedCopies = false
  /** Describes the corruption that `read` has repaired, until a scrub reports it. */
  #repair: string | null = null

  constructor(disk: Disk, names: LogNames, segmentBytes: number, listener: LogListener) {
    this.#disk = disk
    this.#names = names
    this.#segmentBytes = segmentBytes
    this.#listener = listener
    this.#syncedFile = new SyncedFile(disk, names.log)
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  get lastFileBytes(): number {
    return this.#file?.sizeBytes ?? 0
  }

  // Reading

  /**
   * Call it once, before everything else.
   *
   * @param failed the log that this one replaces. If the files are corrupt, they are rewritten from its memory
   * @throws {RaftStorageDamagedError | NewerFormatError}
   */
  async read(failed: OpenLog | null): Promise<void> {
    const isCorrupt = await this.#run(async () => {
      // The last process may have ended between a rename and its sync.
      await this.#disk.sync()
      const files = await this.#disk.list()
      try {
        if (failed !== null) failed.#requireFiles(files)
        await this.#read(files, failed)
        return false
      } catch (error) {
        // The format of a single member's log has no copies.
        if (!(error instanceof RaftStorageDamagedError) || failed === null || failed.#groups.has('')) throw error
        await this.#continue(failed, files)
        this.#repair = `the log "${this.#names.log}" was corrupt when it was reopened after a failed write`
        return true
      }
    })
    if (isCorrupt) await this.#copyUpTo(this.#segments.at(-1)!.number - 1)
  }

  /** A log whose files were deleted would pass for a shorter or an empty one. @throws {RaftStorageDamagedError} */
  #requireFiles(files: readonly string[]): void {
    const missing = this.files.find(({ name }) => !files.includes(name))
    if (missing !== undefined) throw new RaftStorageDamagedError(missing.name, 'is missing')
  }

  takeRepair(): string | null {
    const repair = this.#repair
    this.#repair = null
    return repair
  }

  async #read(files: readonly string[], failed: OpenLog | null): Promise<void> {
    const synced = failed === null ? await this.#syncedFile.read(files) : failed.#synced
    const { segments, groups, lastBytes, tail } = await readLog(this.#disk, this.#names.log, files, synced)
    this.#segments.push(...segments)
    for (const [group, log] of groups) {
      if (log.isDropped) await this.#removeSnapshots(group, files)
      else this.#groups.set(group, log.joined())
    }
    if (segments.length === 0) return
    // A failed log knows exactly what it has acknowledged.
    const isInDoubt = tail !== null && failed === null
    await this.#rewrite(lastBytes, isInDoubt ? this.#doubts(tail) : [])
    if (isInDoubt) this.#listener.warn(droppedWarning(this.#fileOf(this.#synced.segment), lastBytes.length, tail))
    await this.#syncedFile.record(this.#synced)
  }

  /** The tail may have had entries of any group. These steps replace it, so the doubt outlasts further restarts. */
  #doubts(tail: InvalidTail): readonly LogStep[] {
    const started = [...this.#groups].filter(([, { content }]) => content.hard.term > 0)
    return started.map(([group, { content }]) => {
      const { hard, last } = content
      const doubt = { term: hard.term, looksTorn: tail.looksTorn && hard.doubt?.looksTorn !== false }
      return { group, kind: 'write', hard: { ...hard, doubt }, previous: last, entries: [] }
    })
  }

  /** Takes the groups of another log as if they lay in the oldest file, so that all of them are copied to a new one. */
  async #continue(failed: OpenLog, files: readonly string[]): Promise<void> {
    const numbers = numbersOf(this.#names.log, files)
    // A number is not used twice, even if its file was deleted.
    const last = failed.#segments.at(-1)?.number ?? 0
    if (last > (numbers.at(-1) ?? 0)) numbers.push(last)
    const [oldest] = numbers
    for (const number of numbers) this.#segments.push({ number, sizeBytes: 0 })
    for (const [group, { content, saved }] of failed.#groups) {
      const runs = content.entries.length === 0 ? [] : [{ from: content.base.index + 1, file: oldest! }]
      this.#groups.set(group, new GroupLog(content, runs, oldest, saved, oldest))
    }
    await this.#beginSegment()
  }

  /**
   * Writes the last segment again, for two reasons: a part that a crash has torn has to go, and after a failed sync the rest may be
   * readable without being on disk.
   */
  async #rewrite(whole: Uint8Array, added: readonly LogStep[]): Promise<void> {
    const part = `${this.#names.log}.next`
    const next = await this.#disk.open(part)
    this.#file = next
    next.prepareSpace?.()
    try {
      await next.truncate(0)
      await next.append(whole)
      if (added.length > 0) await this.#appendTo(next, added, false)
      this.#durableBytes = next.sizeBytes
      await this.#mark(next)
      await next.sync()
    } catch (error) {
      // On a full disk the file would take the last space. If its removal fails too, the next attempt overwrites it.
      await this.#closeFile()
      await this.#disk.remove(part).catch(() => {})
      throw error
    }
    await this.#disk.rename(part, this.#fileOf(this.#segments.at(-1)!.number))
    await this.#disk.sync()
    this.#durableBytes = next.sizeBytes
    this.#synced = { segment: this.#segments.at(-1)!.number, bytes: next.sizeBytes }
  }

  /** Records how much of the file is on disk, by a step without effect. */
  async #mark(file: DiskFile): Promise<void> {
    const [first] = this.#groups
    if (first === undefined) return
    const [group, { content }] = first
    const step: LogStep = { group, kind: 'write', hard: content.hard, previous: content.last, entries: [] }
    await file.append(stepRecord(this.#codec, file.sizeBytes, this.#durableBytes, step))
  }

  names(): Promise<string[]> {
    return this.#run(() => [...this.#groups.keys()].sort())
  }

  /** The log of a group after all calls until now. Null if it has none. */
  logOf(group: string): Promise<GroupLog | null> {
    return this.#run(() => this.#groups.get(group) ?? null)
  }

  /** The segments, as far as they are on disk. */
  get files(): readonly ScrubbedFile[] {
    return this.#segments.map((segment) => ({
      name: this.#fileOf(segment.number),
      sizeBytes: segment === this.#segments.at(-1) ? this.#durableBytes : segment.sizeBytes,
      // A failed read is no failure of the log.
      read: (at, length) => this.#serial.run(() => this.#readSegment(segment, at, length)),
    }))
  }

  async #readSegment(segment: Segment, at: number, length: number): Promise<Uint8Array | null> {
    if (this.#failure !== null || !this.#segments.includes(segment)) return null
    if (segment === this.#segments.at(-1)) return this.#file!.read(at, length)
    const file = await this.#disk.open(this.#fileOf(segment.number), { create: false })
    try {
      return await file.read(at, length)
    } finally {
      await file.close()
    }
  }

  // Writing

  write(group: string, write: LogWrite): Promise<void> {
    if (this.#batch === null || this.#batch.bytes > BATCH_BYTES) this.#batch = this.#nextBatch()
    const { writes, done } = this.#batch
    writes.getOrInsert(group, []).push(write)
    for (const { data } of write.entries) this.#batch.bytes += data.length
    return done
  }

  #nextBatch(): Batch {
    const writes: Batch['writes'] = new Map()
    this.#pendingBatches++
    const done = this.#run(async () => {
      if (this.#batch?.writes === writes) this.#batch = null
      const steps: LogStep[] = []
      let needsSync = false
      for (const [group, all] of writes) {
        steps.push(joined(group, all, this.#groups.get(group)?.content))
        needsSync ||= all.some(({ sync }) => sync)
      }
      await this.#append(steps, needsSync)
      this.#pendingBatches--
    })
    return { writes, bytes: 0, done }
  }

  /** Stores a snapshot that needs no file of its own. */
  save(group: string, saved: SmallSnapshot): Promise<void> {
    const snapshot = this.#groups.has(group) ? null : saved.snapshot
    return this.write(group, { hard: null, entries: [], snapshot, saved, sync: true })
  }

  /** Replaces the log of a group by the one that it has in another log. A crash may leave a part of it. */
  async copy(group: string, { content, saved }: GroupLog): Promise<void> {
    const { hard, base, entries } = content
    const writes = [this.write(group, { hard, entries: [], snapshot: base, sync: true, ...(saved && { saved }) })]
    for (const entry of entries) writes.push(this.write(group, { hard, entries: [entry], snapshot: null, sync: true }))
    await Promise.all(new Set(writes))
  }

  /** A snapshot is in a file of its own. Makes the group known from its first one on, which the first entry follows. */
  async savedElsewhere(group: string, snapshot: SnapshotId): Promise<void> {
    const log = this.#groups.get(group)
    if (log === undefined) await this.write(group, { hard: null, entries: [], snapshot, sync: true })
    else if (log.saved !== null && log.saved.snapshot.index <= snapshot.index) log.saved = null
  }

  #run<T>(work: () => T | Promise<T>): Promise<T> {
    return this.#serial.run(async () => {
      if (this.#failure !== null) throw this.#failure
      try {
        return await work()
      } catch (error) {
        this.#failure = error
        throw error
      }
    })
  }

  async #append(steps: readonly LogStep[], sync: boolean): Promise<void> {
    const isFull = this.#file !== null && this.#file.sizeBytes >= this.#segmentBytes
    if (this.#file === null || isFull) await this.#beginSegment()
    const file = this.#file!
    const hasVote = steps.some((step) => this.#changesVote(step))
    await this.#appendTo(file, steps, sync)
    if (sync) await this.#sync(file)
    // No peer could settle a lost term or vote, so it must never pass for a torn write.
    if (sync && hasVote) await this.#syncedFile.record(this.#synced)
    this.#listener.written()
    if (isFull) void this.#clean()
  }

  #changesVote({ group, hard }: LogStep): boolean {
    const before = this.#groups.get(group)?.content.hard
    return hard.term !== (before?.term ?? 0) || hard.vote !== (before?.vote ?? null)
  }

  async #appendTo(file: DiskFile, steps: readonly LogStep[], sync: boolean): Promise<void> {
    const records: Uint8Array[] = []
    let end = file.sizeBytes
    for (const step of steps) {
      const record = stepRecord(this.#codec, end, this.#durableBytes, step)
      records.push(record)
      end += record.length
    }
    const bytes = records.length === 1 ? records[0]! : concat(records, end - file.sizeBytes)
    for (;;) {
      try {
        await file.append(bytes, sync)
        break
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error
        // The file has kept its length.
        await this.#listener.awaitRoom(error)
      }
    }
    for (const step of steps) {
      const log = this.#groups.get(step.group) ?? new GroupLog()
      this.#groups.set(step.group, log)
      log.written(step, this.#segments.at(-1)!.number)
    }
  }

  async #sync(file: DiskFile): Promise<void> {
    await file.sync()
    this.#durableBytes = file.sizeBytes
    this.#syncsSinceRecord++
    if (!this.#isNameDurable) await this.#disk.sync()
    this.#isNameDurable = true
    this.#synced = { segment: this.#segments.at(-1)!.number, bytes: file.sizeBytes }
  }

  get hasUnrecordedWrites(): boolean {
    if (this.#failure !== null || this.#file === null) return false
    return this.#durableBytes < this.#file.sizeBytes || !this.#syncedFile.has(this.#synced)
  }

  /** Records how far the log is synced, while writes continue. It rejects only if `sleep` does. */
  async recordLater(sleep: Sleep): Promise<void> {
    const before = this.#synced
    await sleep(RECORD_MS)
    if (this.#pendingBatches > 0 && this.#syncsSinceRecord < BUSY_SYNCS) return
    this.#syncsSinceRecord = 0
    try {
      await this.#run(async () => {
        // An idle log ends with unsynced commit indexes. If a crash tore those, all groups would be in doubt.
        if (this.#synced === before && this.#durableBytes < this.lastFileBytes) await this.#sync(this.#file!)
      })
      if (this.#failure === null) await this.#syncedFile.record(this.#synced)
    } catch {
      // The record is tried again. A disk that keeps failing also fails the next write, which reports it.
    }
  }

  async #beginSegment(): Promise<void> {
    if (this.#file !== null) {
      // Only the last segment may end with prepared space.
      await this.#file.truncate(this.#file.sizeBytes)
      await this.#sync(this.#file)
      this.#segments.at(-1)!.sizeBytes = this.#file.sizeBytes
    }
    await this.#closeFile()
    const number = (this.#segments.at(-1)?.number ?? 0) + 1
    this.#file = await this.#disk.open(this.#fileOf(number))
    this.#file.prepareSpace?.()
    this.#segments.push({ number, sizeBytes: 0 })
    this.#isNameDurable = false
    this.#durableBytes = 0
  }

  // Removing

  /** Forgets the entries of a group up to `index`. */
  compact(group: string, index: number): Promise<void> {
    return this.#run(() => {
      this.#groups.get(group)?.compact(index)
      return this.#removeUnused()
    })
  }

  drop(group: string): Promise<void> {
    return this.#run(async () => {
      const log = this.#groups.get(group)
      if (log === undefined) return
      const { hard, last } = log.content
      await this.#append([{ group, kind: 'drop', hard, previous: last, entries: [] }], true)
      await this.#removeSnapshots(group, await this.#disk.list())
      this.#groups.delete(group)
      await this.#removeUnused()
    })
  }

  async #removeSnapshots(group: string, files: readonly string[]): Promise<void> {
    const name = this.#names.snapshotsOf(group)
    const numbers = numbersOf(name, files)
    for (const number of numbers) await this.#disk.remove(`${name}.${number}`)
    if (numbers.length > 0) await this.#disk.sync()
  }

  /** Removes the first segments, as far as no group needs them. */
  async #removeUnused(): Promise<void> {
    if (this.#segments.length < 2) return
    let needed = this.#segments.at(-1)!.number
    for (const log of this.#groups.values()) needed = Math.min(needed, log.oldestFile)
    if (this.#segments[0]!.number >= needed) return
    // The steps that replace their content have to be on disk first.
    if (this.#durableBytes < this.#file!.sizeBytes) await this.#sync(this.#file!)
    // Without a mark after them, corruption in the copies would look like a torn write, and their entries would be lost.
    if (this.#hasUnmarkedCopies) await this.#markDurably(this.#file!)
    // In order: after a crash the latest of them may be back, but without a gap.
    while (this.#segments[0]!.number < needed) {
      await this.#disk.remove(this.#fileOf(this.#segments[0]!.number)).catch((error: unknown) => {
        if (!(error instanceof FileNotFoundError)) throw error
      })
      this.#segments.shift()
    }
  }

  async #markDurably(file: DiskFile): Promise<void> {
    await this.#mark(file)
    await this.#sync(file)
    await this.#syncedFile.record(this.#synced)
    this.#hasUnmarkedCopies = false
  }

  /**
   * Groups that write nothing keep old segments, which are full of what others have compacted. If the oldest segment or the whole log is
   * mostly unused, this copies what is left in the two oldest segments, while writes go on.
   */
  async #clean(): Promise<void> {
    if (this.#isCleaning) return
    this.#isCleaning = true
    try {
      const last = (this.#segments[0]?.number ?? 0) + 1
      while (this.#isWasteful && this.#segments[0]!.number <= last) await this.#run(() => this.#copyOldest())
    } catch {
      // The next write fails as well.
    } finally {
      this.#isCleaning = false
    }
  }

  get #isWasteful(): boolean {
    if (this.#failure !== null || this.#groups.size < 2 || this.#segments.length <= SPARE_SEGMENTS) return false
    if (this.#excessBytes > SPARE_SEGMENTS * this.#segmentBytes) return true
    const [oldest] = this.#segments
    let neededBytes = 0
    for (const log of this.#groups.values()) neededBytes += log.bytesIn(oldest!.number)
    return neededBytes < oldest!.sizeBytes / 3
  }

  /** The size of the segments before the last one, beyond twice what the groups need. */
  get #excessBytes(): number {
    let bytes = 0
    for (const { sizeBytes } of this.#segments.slice(0, -1)) bytes += sizeBytes
    for (const { sizeBytes } of this.#groups.values()) bytes -= 2 * sizeBytes
    return bytes
  }

  /** Copies what the groups need to a new segment, and removes all others, if they are more than half unused or `isForced`. */
  async reclaim(isForced: boolean): Promise<void> {
    const last = await this.#run(async () => {
      if (this.#file === null || (!isForced && this.#excessBytes + this.#file.sizeBytes <= SPARE_BYTES)) return 0
      await this.#beginSegment()
      return this.#segments.at(-2)!.number
    })
    await this.#copyUpTo(last)
  }

  async #copyUpTo(last: number): Promise<void> {
    const isDone = (): boolean => (this.#segments[0]?.number ?? Infinity) > last
    while (!isDone()) await this.#run(() => (isDone() ? undefined : this.#copyOldest()))
  }

  async #copyOldest(): Promise<void> {
    const { number } = this.#segments[0]!
    const steps: LogStep[] = []
    let bytes = 0
    for (const [group, log] of this.#groups) {
      const step = bytes < COPY_BYTES ? log.copyFrom(number, group, COPY_BYTES) : null
      if (step === null) continue
      steps.push(step)
      for (const { data } of step.entries) bytes += data.length
    }
    if (steps.length === 0) return this.#removeUnused()
    this.#hasUnmarkedCopies = true
    await this.#append(steps, false)
  }

  close(): Promise<void> {
    return this.#serial.run(async () => {
      // The mark records that the last write is on disk. It holds no data, so a failure to write it is as harmless as a crash.
      if (this.#failure === null && this.#file !== null) await this.#markDurably(this.#file).catch(() => {})
      this.#failure ??= new FileClosedError(this.#names.log, 'write to')
      // A failed log records its size too, and no record may be in progress when the lock is released.
      await this.#syncedFile.record(this.#synced).catch(() => {})
      await this.#closeFile()
    })
  }

  async #closeFile(): Promise<void> {
    const file = this.#file
    this.#file = null
    await file?.close()
  }

  #fileOf(number: number): string {
    return `${this.#names.log}.${number}`
  }
}

function droppedWarning(file: string, at: number, { bytes, looksTorn }: InvalidTail): string {
  const cause = looksTorn
    ? 'look like a write that a crash has torn before it was acknowledged, but may be corrupt'
    : 'look corrupt, and may have had acknowledged writes'
  return (
    `dropped the last ${bytes} bytes of the log "${file}", from byte ${at} on: they ${cause}. ` +
    'Replicas fetch those writes from their peers, and may wait for absent ones; without peers, the writes are lost' +
    (looksTorn ? '' : '; check the disk')
  )
}

/** The effect of all these writes on the log of a group. */
function joined(group: string, writes: readonly LogWrite[], content: LogContent = new LogContent()): LogStep {
  let { hard } = content
  let snapshot: EntryId | null = null
  let saved: SmallSnapshot | undefined
  const entries: Entry[] = []
  for (const write of writes) {
    hard = write.hard ?? hard
    saved = write.saved ?? saved
    if (write.snapshot !== null) {
      snapshot = write.snapshot
      entries.length = 0
    }
    const [first] = write.entries
    while (first !== undefined && entries.length > 0 && entries.at(-1)!.index >= first.index) entries.pop()
    for (const entry of write.entries) entries.push(entry)
  }
  const previous = snapshot ?? (entries.length === 0 ? content.last : content.before(entries[0]!.index))
  return { group, kind: snapshot === null ? 'write' : 'reset', hard, previous, entries, saved }
}

function concat(parts: readonly Uint8Array[], length: number): Uint8Array {
  const all = new Uint8Array(length)
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}
