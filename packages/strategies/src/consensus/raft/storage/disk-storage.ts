import { type Disk, FileClosedError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import type { SnapshotId } from '../core/message.ts'
import type { EntryId } from '../core/raft-log.ts'
import type { Persist, Stored } from '../core/ready.ts'
import { RaftStorageDamagedError } from '../errors.ts'
import type {
  ArchivedEntries,
  RaftArchive,
  RaftStorage,
  Scrubbed,
  Sleep,
  StateChunks,
  StorageHost,
  StoredSnapshot,
} from '../storage.ts'
import type { DiskLog } from './disk-log.ts'
import { type LogContent, type SmallSnapshot, startFrom } from './log-step.ts'
import type { LogNames, OpenLog } from './open-log.ts'
import { SmallState, SnapshotFiles } from './snapshot-files.ts'

/** The storage of one member, whose log may be shared with others. */
export class DiskStorage implements RaftStorage {
  readonly archive: RaftArchive
  readonly #disk: Disk
  readonly #log: DiskLog
  readonly #names: LogNames
  readonly #group: string
  readonly #smallBytes: number
  readonly #snapshots: SnapshotFiles
  /** Runs `load`, `close` and `writeSnapshot` one after another. */
  readonly #owner = new Serial()
  #open: OpenLog | null = null
  /** The latest snapshot, if it lies in the log. */
  #saved: SmallSnapshot | null = null

  /** @param smallBytes states up to this size are stored in the log */
  constructor(disk: Disk, log: DiskLog, names: LogNames, group: string, smallBytes: number) {
    this.#disk = disk
    this.#log = log
    this.#names = names
    this.#group = group
    this.#smallBytes = smallBytes
    const snapshots = new SnapshotFiles(disk, names.snapshotsOf(group))
    this.#snapshots = snapshots
    this.archive = {
      get stateBytes() {
        return snapshots.stateBytes
      },
      get bytes() {
        return snapshots.archivedBytes
      },
      add: (last) => this.#owner.run(() => this.#addToArchive(last)),
      read: (from) => snapshots.readArchive(from),
    }
  }

  load(): Promise<Stored | null> {
    return this.#owner.run(async () => {
      await this.#close()
      this.#open = await this.#log.join(this.#group)
      try {
        return await this.#load(this.#open)
      } catch (error) {
        await this.#close()
        throw error
      }
    })
  }

  async #load(open: OpenLog): Promise<Stored | null> {
    const log = await open.logOf(this.#group)
    const inFile = await this.#snapshots.load(await this.#disk.list())
    const isInLog = log !== null && log.saved !== null && log.saved.snapshot.index >= (inFile?.index ?? 0)
    this.#saved = isInLog ? log.saved : null
    if (isInLog && inFile !== null) await this.#snapshots.clear()
    const snapshot = this.#saved?.snapshot ?? inFile
    if (snapshot === null && log === null) return null
    if (snapshot === null) throw new RaftStorageDamagedError(this.#names.snapshotsOf(this.#group), 'is missing')
    if (!isInLog) await open.savedElsewhere(this.#group, snapshot)
    if (log === null) return this.#load(open)
    const { content } = log
    const { base, last, hard } = content
    if (snapshot.index < base.index)
      throw new RaftStorageDamagedError(
        this.#names.log,
        `starts at entry ${base.index}, which leaves a gap after the snapshot`,
      )
    const stored = startFrom(snapshot, content)
    const next = stored.entries.at(-1) ?? snapshot
    const isReset = next.index !== last.index || next.term !== last.term
    if (isReset || stored.hard.term !== hard.term || stored.hard.commit !== hard.commit)
      await open.write(this.#group, {
        hard: stored.hard,
        entries: [],
        snapshot: isReset ? snapshot : null,
        sync: isReset,
      })
    await open.compact(this.#group, snapshot.index)
    return stored
  }

  attach(host: StorageHost): void {
    this.#log.attach(this.#group, host)
  }

  async write(persist: Persist): Promise<void> {
    await this.#opened.write(this.#group, persist)
  }

  writeSnapshot(snapshot: SnapshotId, state: StateChunks): Promise<void> {
    return this.#owner.run(async () => {
      const open = this.#opened
      if (snapshot.index < (this.#saved?.snapshot.index ?? 0)) return
      const small = await SmallState.read(state, this.#smallBytes)
      if (small.isWhole && snapshot.index >= (this.#snapshots.latest?.index ?? 0)) {
        const saved = { snapshot, state: small.pieces }
        await open.save(this.#group, saved)
        this.#saved = saved
        return this.#snapshots.clear()
      }
      await this.#snapshots.write(snapshot, small.all())
      this.#saved = null
      await open.savedElsewhere(this.#group, snapshot)
    })
  }

  async #addToArchive(last: SnapshotId): Promise<boolean> {
    const log = await this.#opened.logOf(this.#group)
    return log !== null && this.#snapshots.archive(last, (index) => entriesBetween(log.content, index, last))
  }

  async readSnapshot(): Promise<StoredSnapshot | null> {
    return this.#saved ?? this.#snapshots.read()
  }

  async compact(index: number): Promise<void> {
    await this.#opened.compact(this.#group, index)
  }

  async reclaim(): Promise<void> {
    // The log of a single member has no idle groups that keep old segments, and its format has no copies.
    if (this.#group !== '') await this.#opened.reclaim(false)
  }

  scrub(sleep: Sleep, more: Iterable<number> = []): Promise<Scrubbed> {
    const { scrubber } = this.#log
    return scrubber.inTurn(this.#group, sleep, async (isFirst) => {
      // The log of a single member cannot be rewritten, because its format has no copies.
      const open = isFirst && this.#group !== '' ? this.#log.current : null
      const found = await scrubber.corruptionIn(open?.files ?? [], sleep)
      if (found !== null) await open?.reclaim(true)
      const log = found ?? open?.takeRepair() ?? null
      for (const bytes of more) await scrubber.pay(bytes, sleep)
      return { log, snapshot: await scrubber.corruptionIn(this.#snapshots.files, sleep) }
    })
  }

  get #opened(): OpenLog {
    if (this.#open === null) throw new FileClosedError(this.#names.log, 'write to')
    return this.#open
  }

  close(): Promise<void> {
    return this.#owner.run(() => this.#close())
  }

  async #close(): Promise<void> {
    this.#open = null
    await this.#snapshots.close()
    await this.#log.leave(this.#group)
  }
}

/** The entries after an index, up to `last`; null if the log lacks some. */
function entriesBetween(content: LogContent, after: number, last: EntryId): ArchivedEntries | null {
  const { base } = content
  if (after < base.index) return null
  const entries = content.entries.slice(after - base.index, last.index - base.index)
  const found = entries.at(-1)
  return found?.index === last.index && found.term === last.term
    ? { previous: content.before(after + 1), entries }
    : null
}
