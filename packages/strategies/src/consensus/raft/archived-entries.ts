import type { Context, DataCodec } from '@troupe/core'
import type { RaftCore } from './core/raft-core.ts'
import { RaftStorageDamagedError } from './errors.ts'
import type { Inner } from './group.ts'
import type { Command, SessionMachine } from './sessions.ts'
import type { Pause } from './state-pieces.ts'
import type { RaftArchive } from './storage.ts'

/**
 * Applies archived entries to a machine that has the state of their snapshot.
 *
 * @param range the entry of that state, and the last entry to apply
 */
export async function replayArchive(
  machine: SessionMachine,
  archive: RaftArchive,
  range: { readonly after: number; readonly to: number },
  codec: DataCodec,
  pause: Pause,
): Promise<void> {
  for (let next = range.after + 1; next <= range.to;) {
    const batch = await archive.read(next)
    if (batch === null) throw new RaftStorageDamagedError('snapshot', `lacks the archived entry ${next}`)
    for (const { change, data, index } of batch.entries)
      if (change === null && data.length > 0) machine.apply(codec.decode(data) as Command, index)
    next += batch.entries.length
    await (machine.files?.room() ?? pause())
  }
}

/** Reads archived entries for the members that lag behind the leader's log in memory. */
export class CatchUp {
  readonly #ctx: Context<Inner>
  readonly #core: RaftCore
  readonly #archive: RaftArchive
  readonly #wake: () => void
  readonly #takeSnapshot: () => void
  /** The first entry of the latest read for each member, while it is in progress. */
  readonly #reads = new Map<string, number>()
  /** The entry of the last read that has failed. */
  #unreadable = 0

  constructor(ctx: Context<Inner>, core: RaftCore, archive: RaftArchive, wake: () => void, takeSnapshot: () => void) {
    this.#takeSnapshot = takeSnapshot
    this.#ctx = ctx
    this.#core = core
    this.#archive = archive
    this.#wake = wake
  }

  /** Call it after each turn. */
  serve(): void {
    const { leadership } = this.#core
    if (leadership === null) return
    for (const { to, from } of leadership.takeLagging()) {
      if (this.#reads.get(to) === from) continue
      this.#reads.set(to, from)
      this.#ctx.task(async () => {
        const batch = await this.#archive.read(from).catch((error: unknown) => this.#cannotRead(from, error))
        if (this.#reads.get(to) === from) this.#reads.delete(to)
        if (batch === undefined || this.#ctx.signal.aborted || this.#core.leadership !== leadership) return
        leadership.sendArchived(to, from, batch)
        this.#wake()
      })
    }
  }

  /** A new snapshot replaces the archive, and the lagging member then gets that. Each heartbeat causes a read, so it is logged once. */
  #cannotRead(from: number, error: unknown): undefined {
    if (this.#ctx.signal.aborted) return
    if (from !== this.#unreadable)
      this.#ctx.log.error(`cannot read archived entries, so a new snapshot replaces them: ${String(error)}`, error)
    this.#unreadable = from
    this.#takeSnapshot()
  }
}
