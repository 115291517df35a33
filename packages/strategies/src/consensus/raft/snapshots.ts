import {
  AskError,
  type Context,
  type DataCodec,
  DiskFailedError,
  DiskFullError,
  FileNotFoundError,
  type Forwarded,
} from '@troupe/core'
import { patiently } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import { Checkpoints } from './checkpoints.ts'
import { membersOf } from './core/configuration.ts'
import type { InstallRequest, SnapshotId } from './core/message.ts'
import type { Progress } from './core/progress.ts'
import type { RaftCore } from './core/raft-core.ts'
import { bytesOf, type Entry } from './core/raft-log.ts'
import type { Inner, SnapshotPiece } from './group.ts'
import type { Peers } from './peers.ts'
import type { SessionMachine } from './sessions.ts'
import { SnapshotSchedule } from './snapshot-schedule.ts'
import { measured, type Pause, piecesOf, readState } from './state-pieces.ts'
import type { RaftStorage, StateChunks } from './storage.ts'

interface SnapshotParts {
  readonly core: RaftCore
  readonly storage: RaftStorage
  readonly machine: SessionMachine
  readonly peers: Peers
  readonly snapshotEvery: number
  readonly stateBytes: number
  /** Whether a new member gets the present state, because its code might replay older entries differently. */
  readonly sendsLatest: boolean
}

/** Stores snapshots of a member's state, so that its log stays short, and transfers them to members that are far behind. */
export class Snapshots {
  readonly #ctx: Context<Inner>
  readonly #core: RaftCore
  readonly #storage: RaftStorage
  readonly #peers: Peers
  /** The name of the storage. */
  readonly #name: string
  readonly #machine: SessionMachine
  readonly #codec: DataCodec
  readonly #wake: () => void
  readonly #pause: Pause
  readonly #schedule: SnapshotSchedule
  /** Null unless the machine has files. */
  readonly #checkpoints: Checkpoints | null
  /** Size of the state in the last snapshot. */
  #stateBytes: number
  /** The machine's own estimate of that size; undefined if it gives none. */
  #savedSize: number | undefined
  #isWatchingSize = false
  #encodingError: unknown
  /** Whether a snapshot is being saved, or waits for its turn. */
  #isSaving = false
  /** The entry of the last snapshot that could not be read. */
  #unreadable = -1
  #incoming: Incoming | null = null
  /** The latest transfer to each member, while it runs. */
  readonly #outgoing = new Map<string, InstallRequest>()
  /** The members for which a snapshot was taken; null unless `sendsLatest`. */
  readonly #refreshed: Set<string> | null

  /** @param wake called when the core may have effects */
  constructor(ctx: Context<Inner>, parts: SnapshotParts, codec: DataCodec, wake: () => void) {
    this.#ctx = ctx
    this.#core = parts.core
    this.#storage = parts.storage
    this.#peers = parts.peers
    this.#name = parts.core.snapshot.storage ?? ctx.self.id
    this.#stateBytes = parts.stateBytes
    this.#machine = parts.machine
    // Reopened files are ahead of the snapshot.
    this.#savedSize = parts.machine.reopenedAt > 0 ? parts.stateBytes : parts.machine.sizeBytes
    this.#codec = codec
    this.#refreshed = parts.sendsLatest ? new Set() : null
    this.#wake = wake
    this.#pause = () => ctx.sleep(0)
    this.#schedule = new SnapshotSchedule(
      parts.core.id,
      parts.snapshotEvery,
      parts.core.log.applied,
      this.#archivedBytes,
    )
    this.#checkpoints =
      parts.machine.files === undefined
        ? null
        : new Checkpoints(ctx, {
            ...parts,
            codec,
            currentId: () => this.#currentId(),
            isReceiving: () => this.#incoming !== null,
            takeSnapshot: () => this.#write(false, false),
          })
    // A machine without files needs no archive, and earlier versions can read the folder once it is gone.
    if (this.#checkpoints === null && this.#archivedBytes > 0) this.takeSoon()
    if (parts.storage.scrub !== undefined) ctx.task(() => this.#scrub())
  }

  /** Replaces a corrupt snapshot or archive by a snapshot of the present state. */
  async #scrub(): Promise<void> {
    const ctx = this.#ctx
    while (!ctx.signal.aborted) {
      try {
        const { log, snapshot } = await this.#storage.scrub!((ms) => ctx.sleep(ms), this.#machine.files?.scrub?.())
        if (log !== null) ctx.log.warn(`${log}, so the log was rewritten from memory; check the disk`)
        if (snapshot === null || ctx.signal.aborted) continue
        ctx.log.warn(`${snapshot}, so a new snapshot replaces it; check the disk`)
        this.takeSoon()
      } catch (error) {
        if (!ctx.signal.aborted) logRetry(ctx, error, { what: 'cannot scrub the stored data' })
      }
    }
  }

  get #archivedBytes(): number {
    return this.#storage.archive?.bytes ?? 0
  }

  #currentId(): SnapshotId {
    const { log, configuration } = this.#core
    const index = log.applied
    return { term: log.termAt(index)!, index, configuration, storage: this.#name, termStarts: log.termStarts(index) }
  }

  get stateBytes(): number {
    return this.#stateBytes
  }

  /** These entries were applied. */
  applied(entries: readonly Entry[]): void {
    const { log, configuration } = this.#core
    this.#checkpoints?.applied(entries)
    const isDue = this.#schedule.isDue(entries, log.applied, configuration, this.#stateBytes)
    // An entry may hold thousands of small rows, and a start replays those three times slower than it reads them from a snapshot.
    const isLong = this.#savedSize !== undefined && this.#schedule.bytes > replayedBytesFor(this.#stateBytes)
    if (isLong) this.#schedule.restart(log.applied)
    if (isDue || isLong) this.takeSoon()
    if (this.#isWatchingSize || this.#savedSize === undefined) return
    this.#isWatchingSize = true
    this.#ctx.task(() => this.#watchSize())
  }

  takeSoon(): void {
    if (!this.#isSaving) this.#ctx.task(() => this.#take(false, false))
  }

  /** Like `takeSoon`, but a snapshot that is being saved does not count. */
  takeNext(): void {
    this.#ctx.task(() => this.#takeAfterCurrent())
  }

  /** @returns false if the state could not be saved */
  async #takeAfterCurrent(): Promise<boolean> {
    while (this.#isSaving) await this.#ctx.sleep(POLL_MS)
    return !this.#core.log.isInstalling && this.#take(false, false)
  }

  /** Saves the current state, and removes all entries before it. @returns false if the state could not be saved */
  async compactAll(): Promise<boolean> {
    const core = this.#core
    if (!(await this.#takeAfterCurrent())) return false
    const { index } = core.snapshot
    // A member that lacks one of those entries would need the whole state.
    const isBehind = ({ state, match }: Progress): boolean => state === 'replicate' && match < index
    for (let waitedMs = 0; waitedMs < CATCH_UP_MS; waitedMs += POLL_MS) {
      if (![...(core.leadership?.progress.values() ?? [])].some(isBehind)) break
      await this.#ctx.sleep(POLL_MS)
    }
    if (core.log.isInstalling) return false
    await this.#compact(index)
    return true
  }

  /** @returns false if the state could not be saved */
  async #take(isComplete: boolean, isIdle: boolean): Promise<boolean> {
    this.#isSaving = true
    const write = (): Promise<boolean> => this.#write(isComplete, isIdle)
    const isSaved = await (this.#checkpoints?.inTurn(write) ?? write())
    this.#isSaving = false
    return isSaved
  }

  /**
   * Saves the current state, and compacts the log.
   *
   * @param isComplete whether no entries stay for members that are slightly behind
   * @returns false if the state could not be saved
   */
  async #write(isComplete: boolean, isIdle: boolean): Promise<boolean> {
    const snapshot = this.#currentId()
    const { index } = snapshot
    const size = this.#machine.sizeBytes
    const state = this.#encoded()
    if (state === null) return false
    if (this.#checkpoints !== null) {
      // Entries may have been applied while this snapshot waited for its turn.
      this.#schedule.restart(index)
      await this.#checkpoints.beforeSnapshot(isIdle)
    }
    if (!(await this.#save(snapshot, state)) || this.#ctx.signal.aborted) return false
    this.#savedSize = size
    this.#core.saved(snapshot)
    // A member with files keeps entries only for other members.
    const isAlone = this.#checkpoints !== null && membersOf(snapshot.configuration).length === 1
    const to = isComplete || isAlone ? index : this.#schedule.compactable(this.#core.log, index, this.#stateBytes)
    await this.#compact(to)
    return true
  }

  async #compact(to: number): Promise<void> {
    if (to <= 0) return
    this.#core.compact(to)
    this.#checkpoints?.compacted()
    await this.#storage.compact(to)
  }

  /**
   * Frees the room of deleted data, which the schedule would do only after further writes. A snapshot is taken when it would save more
   * than it costs. The log counts only once the group is quiet, and then this ends. A quiet group also saves a state
   * that lies largely in its log, because a start reads a snapshot several times faster.
   */
  async #watchSize(): Promise<void> {
    const { log } = this.#core
    for (let checked = -1; checked !== log.applied || this.#isSaving || log.isInstalling;) {
      const before = log.applied
      await this.#ctx.sleep(QUIET_MS)
      if (this.#isSaving || log.isInstalling) continue
      const isQuiet = log.applied === before
      if (isQuiet) checked = before
      const size = this.#machine.sizeBytes ?? 0
      const bytesFrom = (index: number): number => this.#archivedBytes + bytesOf(log.from(index, Infinity) ?? [])
      const logBytes = isQuiet ? bytesFrom(log.firstIndex) : 0
      // A machine with files has its garbage twice.
      const toleratedBytes = isQuiet && this.#checkpoints !== null ? size / 4 : size
      const hasGarbage = (this.#savedSize ?? 0) + logBytes - size > Math.max(MIN_GARBAGE_BYTES, toleratedBytes)
      const replayedBytes = isQuiet ? bytesFrom(this.#core.snapshot.index + 1) : 0
      if (hasGarbage || replayedBytes > Math.max(MIN_GARBAGE_BYTES, size / 8)) {
        await this.#take(isQuiet && hasGarbage, isQuiet || hasGarbage)
        if (!this.#ctx.signal.aborted) await this.#storage.reclaim?.()
      }
      if (isQuiet && this.#checkpoints !== null) await this.#checkpoints.rest()
    }
    this.#isWatchingSize = false
  }

  /** A failure is logged only: the log grows, but the group works. If it failed the member, it would fail all at one entry. */
  #encoded(): StateChunks | null {
    try {
      return piecesOf(this.#machine, this.#codec, this.#pause)
    } catch (error) {
      this.#cannotEncode(error)
      return null
    }
  }

  #cannotEncode(error: unknown): void {
    this.#ctx.log.error(`cannot encode a snapshot of the state, so the log is not compacted: ${String(error)}`, error)
  }

  /**
   * @returns false if a row cannot be encoded, or the disk has no room. The log may still have room, so the member goes on, and
   *   tries again with the next snapshot
   */
  async #save(snapshot: SnapshotId, state: StateChunks): Promise<boolean> {
    try {
      let stateBytes = 0
      const add = (bytes: number): void => {
        stateBytes += bytes
      }
      await this.#storage.writeSnapshot(snapshot, this.#checked(measured(state, add)))
      this.#stateBytes = stateBytes
      return true
    } catch (error) {
      if (error instanceof DiskFullError)
        this.#ctx.log.warn(
          `cannot store a snapshot, so the log keeps growing until disk space is available: ${error.message}`,
        )
      // The earlier snapshot may have been deleted too, and then a restart would lose the state.
      else if (error instanceof FileNotFoundError)
        this.#ctx.log.warn(`a snapshot was deleted while it was written: ${error.message}`)
      else if (error !== this.#encodingError) throw error
      // A machine whose files have failed has restarted the member.
      else if (!this.#ctx.signal.aborted && !(error instanceof DiskFailedError)) this.#cannotEncode(error)
      return false
    } finally {
      // The storage may not have read the state to its end, and a machine with files holds a view of them until then.
      if (this.#checkpoints !== null && Symbol.asyncIterator in state) await state[Symbol.asyncIterator]().return?.()
    }
  }

  /** Notes an error of the state, as opposed to one of the storage. */
  async *#checked(state: StateChunks): AsyncGenerator<Uint8Array> {
    try {
      yield* state
    } catch (error) {
      this.#encodingError = error
      throw error
    }
  }

  /**
   * Reads the snapshot that the core was told to install.
   *
   * @returns puts it in the place of the present state
   */
  async read({ index }: SnapshotId): Promise<() => void> {
    const stored = await this.#storage.readSnapshot()
    if (stored?.snapshot.index !== index) throw new Error(`the snapshot at entry ${index} is missing from storage`)
    let stateBytes = 0
    const add = (bytes: number): void => {
      stateBytes += bytes
    }
    const install = await readState(this.#machine, this.#codec, measured(stored.state, add), this.#pause)
    return () => {
      install()
      this.#stateBytes = stateBytes
      this.#savedSize = this.#machine.sizeBytes
      this.#schedule.restart(index)
      this.#checkpoints?.attach()
    }
  }

  /**
   * Transfers the latest snapshot to a member, instead of any earlier transfer. If that one reported its failure, the core would start
   * a third one, which would interrupt this one, and so on.
   */
  send(request: InstallRequest): void {
    const { to, term, from } = request
    const termStarts = this.#core.term === term ? this.#core.log.termStarts() : []
    this.#outgoing.set(to, request)
    this.#ctx.task(async () => {
      if (this.#needsLatest(to)) await this.#takeAfterCurrent()
      const peer = this.#peers.get(to)
      // The storage keeps a snapshot until it is read.
      const stored = peer === undefined ? null : await this.#storage.readSnapshot()
      if (peer === undefined || stored === null) return this.#ended(request, false)
      try {
        let place = 0
        let last: Uint8Array | null = null
        const send = (bytes: Uint8Array, isLast: boolean): Promise<void> => {
          const piece = { from, term, snapshot: stored.snapshot, place: place++, bytes, isLast, termStarts }
          return patiently(peer, PIECE_MS, (options) => this.#ctx.ask(peer, '$piece', piece, options))
        }
        for await (const bytes of stored.state) {
          if (this.#outgoing.get(to) !== request) return
          if (last !== null) await send(last, false)
          last = bytes
        }
        await send(last ?? new Uint8Array(0), true)
        this.#ended(request, true)
      } catch (error) {
        // A member that does not answer, or rejects a piece, is sent the snapshot again.
        if (!(error instanceof AskError)) this.#cannotRead(stored.snapshot, error)
        this.#ended(request, false)
      }
    })
  }

  /** Each member causes one snapshot at most, because a large one blocks this leader, and its transfer may fail again and again. */
  #needsLatest(member: string): boolean {
    const { log, snapshot } = this.#core
    if (this.#refreshed?.has(member) !== false || !this.#machine.isUsed) return false
    this.#refreshed.add(member)
    return log.from(snapshot.index + 1, Infinity)?.some(({ data }) => data.length > 0) === true
  }

  /** A new snapshot replaces it. The core tries again after each heartbeat, so it is logged once. */
  #cannotRead({ index }: SnapshotId, error: unknown): void {
    if (this.#ctx.signal.aborted) return
    if (index !== this.#unreadable)
      this.#ctx.log.error(
        `cannot read the stored snapshot, so a new one replaces it: ${String(error)}; check the disk`,
        error,
      )
    this.#unreadable = index
    this.takeSoon()
  }

  /** The core then probes the member, and sends another snapshot if it still needs one. */
  #ended(request: InstallRequest, isInstalled: boolean): void {
    if (this.#ctx.signal.aborted || this.#outgoing.get(request.to) !== request) return
    this.#outgoing.delete(request.to)
    this.#core.snapshotEnded(request.to, isInstalled)
    this.#wake()
  }

  /** A piece of a snapshot has arrived. */
  take({ from, term, place, bytes, isLast, ...piece }: SnapshotPiece): void | Promise<void> | Forwarded {
    const snapshot = { ...piece.snapshot, storage: this.#name }
    // The leader sends it again.
    if (this.#core.log.isInstalling) return this.#ctx.replyError(new Error('the member is installing a snapshot'))
    if (place === 0) {
      this.#incoming?.abort()
      this.#incoming = new Incoming(from, snapshot, this.#storage)
      this.#abortWhenIdle(this.#incoming)
    }
    const incoming = this.#incoming
    const fits = incoming?.from === from && incoming.snapshot.index === snapshot.index
    // A piece was lost or late: the leader starts again from the first.
    if (!fits || incoming.place !== place) return this.#ctx.replyError(new Error('a chunk of the snapshot is missing'))
    const added = incoming.add(bytes.slice())
    if (!isLast) return added
    this.#incoming = null
    return added
      .then(() => incoming.end())
      .then(() => {
        // An old snapshot is answered too, so that the leader learns the progress of this member.
        this.#core.step({ kind: 'install', from, to: this.#core.id, term, snapshot }, this.#ctx.clock.now())
        this.#wake()
      })
  }

  /** The storage waits for the next piece, and other snapshots wait for the storage. */
  #abortWhenIdle(incoming: Incoming): void {
    this.#ctx.task(async () => {
      try {
        for (let isActive = true; isActive && this.#incoming === incoming;) {
          const { place } = incoming
          const sinceMs = this.#ctx.clock.now()
          await this.#ctx.sleep(2 * PIECE_MS)
          const isLeader = incoming.from === this.#core.leader
          isActive = incoming.place > place || (isLeader && this.#peers.carriedMs(incoming.from) > sinceMs)
        }
      } finally {
        // Also when this member ends: it loads its storage again.
        if (this.#incoming === incoming) {
          this.#incoming = null
          incoming.abort()
        }
      }
    })
  }
}

/** The longest log after a snapshot. A node may have hundreds of small groups, so theirs must be short too. */
function replayedBytesFor(stateBytes: number): number {
  return Math.max(SHORT_LOG_BYTES, Math.min(2 * stateBytes, MIN_REPLAYED_BYTES), stateBytes / 2)
}

/** A snapshot that is being received. Its pieces are stored as they arrive, because it may be larger than the memory. */
class Incoming {
  readonly from: string
  readonly snapshot: SnapshotId
  /** The number of the next piece. */
  place = 0
  /** Settles when the storage has all pieces, needs none, or has failed. */
  readonly #stored: Promise<void>
  #next!: Promise<Uint8Array | null>
  #give!: (piece: Uint8Array | null) => void
  #fail!: (error: Error) => void
  #taken: () => void = () => {}
  #isAborted = false

  constructor(from: string, snapshot: SnapshotId, storage: RaftStorage) {
    this.from = from
    this.snapshot = snapshot
    this.#renew()
    this.#stored = storage.writeSnapshot(snapshot, this.#pieces())
    // Adding a piece reports a failure. After an abort nobody adds one.
    this.#stored.catch(() => {})
  }

  #renew(): void {
    this.#next = new Promise((resolve, reject) => {
      this.#give = resolve
      this.#fail = reject
    })
    this.#next.catch(() => {})
  }

  async *#pieces(): AsyncGenerator<Uint8Array> {
    for (let piece = await this.#next; piece !== null; piece = await this.#next) {
      this.#renew()
      // The abort came while this piece waited for the storage. Without the error, the storage would wait for the next one forever.
      if (this.#isAborted) this.abort()
      yield piece
      this.#taken()
    }
  }

  /** Resolves when the piece is stored. */
  add(piece: Uint8Array): Promise<void> {
    this.place++
    const { promise: taken, resolve } = Promise.withResolvers<void>()
    this.#taken = resolve
    this.#give(piece)
    return Promise.race([taken, this.#stored])
  }

  /** Resolves when the snapshot is durable. */
  end(): Promise<void> {
    this.#give(null)
    return this.#stored
  }

  abort(): void {
    this.#isAborted = true
    this.#fail(new Error('the rest of the snapshot did not arrive'))
  }
}

/** A group is quiet after this time without an entry. */
const QUIET_MS = 4_000
/** A shorter log is replayed soon enough. */
const MIN_REPLAYED_BYTES = 8 * 1024 * 1024
/** Even the smallest state may have this much log. */
const SHORT_LOG_BYTES = 512 * 1024
/** Less is not worth a snapshot. */
const MIN_GARBAGE_BYTES = 1024 * 1024
/** How long a full compaction waits for members that are slightly behind, and how often it checks. */
const CATCH_UP_MS = 2_000
const POLL_MS = 20
/** Enough for a slow disk. */
const PIECE_MS = 10_000
