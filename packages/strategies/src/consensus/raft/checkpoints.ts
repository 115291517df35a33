import { type Context, type DataCodec, DiskFullError } from '@troupe/core'
import { Serial } from '@troupe/core/internal/kernel'
import type { SnapshotId } from './core/message.ts'
import type { RaftCore } from './core/raft-core.ts'
import { bytesOf, type Entry } from './core/raft-log.ts'
import type { Stored } from './core/ready.ts'
import type { Inner } from './group.ts'
import type { MachineFiles, MachineOwner } from './machine-files.ts'
import type { Saved, SessionMachine } from './sessions.ts'
import type { RaftStorage } from './storage.ts'

/** The position and the sessions that a member stores with the files of its machine. */
interface Mark {
  /** The last entry that the files include. */
  readonly snapshot: SnapshotId
  readonly saved: Saved
}

interface CheckpointParts {
  readonly core: RaftCore
  readonly storage: RaftStorage
  readonly machine: SessionMachine
  readonly codec: DataCodec
  /** Identifies a snapshot of the present state. */
  readonly currentId: () => SnapshotId
  /** Whether a snapshot from the leader is about to replace the state. */
  readonly isReceiving: () => boolean
  /** Stores the whole state. @returns false if that has failed */
  readonly takeSnapshot: () => Promise<boolean>
}

/** The heap of an entry beside its data. */
const ENTRY_BYTES = 200
/** An idle member leaves this much of its log to be replayed. */
const MIN_IDLE_BYTES = 64 * 1024

/**
 * Keeps the memory of a member small, if its machine has files. A checkpoint writes the state's changes to those files. The applied
 * entries then move from the log to the archive of the snapshot, which only a rebuild and lagging members read.
 *
 * A checkpoint comes before each snapshot and each archiving, so the files are never behind the start of the log.
 */
export class Checkpoints implements MachineOwner {
  logBytes = 0
  readonly #ctx: Context<Inner>
  readonly #parts: CheckpointParts
  /** Runs snapshots and checkpoints one after another. */
  readonly #serial = new Serial()
  /** The memory of the entries that were applied since the last checkpoint. */
  #unwrittenBytes = 0
  /** The entry up to which the log was last to be compacted. */
  #compactedIndex = 0

  constructor(ctx: Context<Inner>, parts: CheckpointParts) {
    this.#ctx = ctx
    this.#parts = parts
    ctx.onStop(() => this.#files.close(false))
    this.attach()
  }

  get #files(): MachineFiles {
    return this.#parts.machine.files!
  }

  /** The machine is new, or a snapshot from the leader has replaced it. */
  attach(): void {
    this.#files.attach(this)
    this.logBytes = 0
    this.#unwrittenBytes = 0
    if (this.#parts.machine.reopenedAt > 0 || !this.#files.isLarge) return
    // The next start should not have to rebuild the state again.
    this.#ctx.task(async () => {
      await this.#ctx.sleep(0)
      await this.#exclusively(() => this.#write(false))
    })
  }

  applied(entries: readonly Entry[]): void {
    const bytes = memoryOf(entries)
    this.logBytes += bytes
    if (this.#parts.core.log.applied > this.#parts.machine.reopenedAt) this.#unwrittenBytes += bytes
  }

  /** A snapshot has compacted the log. */
  compacted(): void {
    this.logBytes = this.#memoryFrom(this.#parts.core.log.firstIndex)
  }

  /** The memory of the applied entries from an index on. */
  #memoryFrom(first: number): number {
    const { log } = this.#parts.core
    return memoryOf(log.from(first, Infinity)?.filter(({ index }) => index <= log.applied) ?? [])
  }

  /** Takes a snapshot when it is this member's turn. @returns false if none was taken */
  async inTurn(take: () => Promise<boolean>): Promise<boolean> {
    let isTaken = false
    const run = async (): Promise<void> => {
      isTaken = await this.#exclusively(take)
    }
    await (this.#files.isLarge ? this.#files.inTurn(run) : run())
    return isTaken
  }

  #exclusively(work: () => Promise<boolean>): Promise<boolean> {
    return this.#serial.run(() => this.#isInStep && work())
  }

  /** Whether the state is that of the applied entry. It is not until the log has caught up with reopened files. */
  get #isInStep(): boolean {
    const { core, machine } = this.#parts
    return core.log.applied >= machine.reopenedAt && !core.log.isInstalling && !this.#ctx.signal.aborted
  }

  /** Writes a checkpoint for a snapshot that is taken in the same turn, unless the state is small. */
  async beforeSnapshot(isIdle: boolean): Promise<void> {
    if (this.#files.isLarge) await this.#write(isIdle)
  }

  #write(isIdle: boolean): Promise<boolean> {
    const { codec, machine, currentId } = this.#parts
    const mark: Mark = { snapshot: currentId(), saved: machine.saved() }
    this.#unwrittenBytes = 0
    return this.#files.checkpoint(codec.encode(mark).slice(), isIdle)
  }

  /** Called when the group has become idle. Frees the memory that costs little to free, and shortens the next start. */
  async rest(): Promise<void> {
    const { core, storage } = this.#parts
    if (!this.#files.isLarge) return
    // A small entry may have changed many rows.
    const unwrittenBytes = this.#unwrittenBytes + this.#files.bufferedBytes
    // The first archive of a snapshot waits until memory is short, because earlier versions cannot read it.
    if ((storage.archive?.bytes ?? 0) > 0 && this.logBytes > MIN_IDLE_BYTES) await this.release()
    else if (unwrittenBytes > MIN_IDLE_BYTES) await this.#exclusively(() => this.#write(false))
    if (this.#ctx.signal.aborted) return
    await this.#compact(core.snapshot.index)
    this.compacted()
    await storage.reclaim?.()
  }

  release(): Promise<boolean> {
    return this.#exclusively(() => this.#release()).catch((error: Error) => {
      if (!(error instanceof DiskFullError) && !this.#ctx.signal.aborted) this.#ctx.task(() => Promise.reject(error))
      return false
    })
  }

  async #release(): Promise<boolean> {
    const { core, machine, storage, isReceiving, takeSnapshot } = this.#parts
    if (isReceiving()) return false
    // A state that is smaller than its log is cheaper to store whole.
    const entryBytes = this.logBytes + (storage.archive?.bytes ?? 0)
    const outcome = (machine.sizeBytes ?? 0) < entryBytes / 2 ? 'needs-snapshot' : await this.#archive()
    if (outcome === 'failed' || (outcome === 'needs-snapshot' && !(await takeSnapshot()))) return false
    await this.#compact(core.snapshot.index)
    this.logBytes = this.#memoryFrom(core.snapshot.index + 1)
    return true
  }

  async #archive(): Promise<'archived' | 'needs-snapshot' | 'failed'> {
    const { core, storage, currentId } = this.#parts
    const snapshot = currentId()
    if (!(await this.#write(false)) || this.#ctx.signal.aborted) return 'failed'
    if ((await storage.archive?.add(snapshot)) !== true) return this.#isInStep ? 'needs-snapshot' : 'failed'
    core.saved(snapshot)
    core.log.hasArchive = true
    return 'archived'
  }

  /** Entries that are on their way to a member stay until the next time, or that member might need the whole snapshot. */
  async #compact(index: number): Promise<void> {
    const { core, storage } = this.#parts
    let to = index
    for (const { state, match } of core.leadership?.progress.values() ?? [])
      if (state === 'replicate') to = Math.min(to, Math.max(match, this.#compactedIndex))
    this.#compactedIndex = index
    core.compact(to)
    await storage.compact(to)
  }
}

/**
 * Gives a new machine the state of its files, if they belong to this storage and its log continues them.
 *
 * @returns the data to start the member with; null if the machine stays empty
 */
export async function reopen(machine: SessionMachine, stored: Stored, codec: DataCodec): Promise<Stored | null> {
  let mark!: Mark
  const accepts = (bytes: Uint8Array): boolean => {
    mark = codec.decode(bytes) as Mark
    const { index, term, storage } = mark.snapshot
    const own = index === stored.snapshot.index ? stored.snapshot : stored.entries[index - stored.snapshot.index - 1]
    return storage === stored.snapshot.storage && own?.term === term
  }
  if (!(await machine.files!.reopen(accepts))) return null
  machine.reopened(mark.saved, mark.snapshot.index)
  // The commit index in the log may be older, but only committed entries were applied.
  return { ...stored, hard: { ...stored.hard, commit: Math.max(stored.hard.commit, mark.snapshot.index) } }
}

function memoryOf(entries: readonly Entry[]): number {
  return bytesOf(entries) + ENTRY_BYTES * entries.length
}
