/*
 * The replica groups in the restore of a store:
 *
 * 1. Before anything changes, each group must be empty, or already have the backup's state.
 * 2. While the shards are locked, the groups are listed. An empty one then takes no requests, also if the restore is interrupted.
 * 3. Each group that runs gets its state. The others stay listed, and so never start empty.
 */
import type { ActorSystem } from '@troupe/core'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { type GroupState, offerChunks, operatorOf } from '@troupe/strategies/internal'
import { groupList } from '../groups/group-list.ts'
import { BackupError } from '../rows/errors.ts'
import { groupNamed } from '../shards/group-marks.ts'
import { sleep } from '../time/sleep.ts'
import type { GroupChunk, SavedGroup } from './format.ts'
import { stateOf } from './group-backup.ts'
import type { BackupSource } from './importing.ts'

/** Most programs have joined their groups this long after their start. */
const JOIN_MS = 5_000
const POLL_MS = 100
const SKIPPED_POLL_MS = 500
/** The time for the replicas to copy a state. */
const COPY_MS = 600_000

/** A group of the backup, and its state in this cluster; null if no node runs it. */
interface Target {
  readonly saved: SavedGroup
  readonly state: GroupState | null
}

export class GroupRestore {
  readonly #system: ActorSystem
  readonly #backup: BackupSource
  /** The groups that lack the state of the backup. */
  readonly #targets: readonly Target[]
  /** The id under which this restore lists them. */
  readonly #id: string

  private constructor(system: ActorSystem, backup: BackupSource, targets: readonly Target[]) {
    this.#system = system
    this.#backup = backup
    this.#targets = targets
    this.#id = `restore ${system.uid} ${system.clock.now()}`
  }

  /** Waits for the groups to start, and changes nothing. @throws {BackupError} if one has writes of its own */
  static async planned(system: ActorSystem, backup: BackupSource, timeoutMs = 30_000): Promise<GroupRestore> {
    const groups = backup.head.groups?.filter(({ hasWrites }) => hasWrites) ?? []
    const all = await Promise.all(groups.map((saved) => startedTarget(system, saved, timeoutMs)))
    for (const { saved, state } of all) {
      if (state?.hasWrites !== true || state.lineage.includes(originOf(backup, saved))) continue
      const title = `replica group "${saved.name}"`
      if (!state.lineage.includes(saved.ids[0]!)) {
        const advice = `restore into a new cluster, or first run "troupe delete-group ${saved.name} --yes"`
        throw new BackupError('has-data', `nothing was restored: ${title} already has writes; ${advice}`)
      }
      const wayOut = `to take it back too, run "troupe restore --group ${saved.name} --force" on the same backup`
      system.log.warn(`${title} has kept its files, and keeps its later state; ${wayOut}`)
    }
    return new GroupRestore(
      system,
      backup,
      all.filter(({ state }) => state?.hasWrites !== true),
    )
  }

  /** The names of the groups that `run` leaves out. */
  get skipped(): readonly string[] {
    return this.#targets.filter(({ state }) => !hasPrimary(state)).map(({ saved }) => saved.name)
  }

  /** @throws {BackupError} if nodes run a group, and it has no primary */
  checkAvailable(): void {
    const outage = this.#targets.map(({ state }) => state?.outage).find((text) => text != null)
    if (outage != null) throw new BackupError('unavailable', `nothing was restored: ${outage}`)
  }

  async run(): Promise<void> {
    const list = this.#system.extension(groupList)
    const lacking = this.#backup.head.lacks?.flatMap((label) => groupNamed(label) ?? []) ?? []
    const onDisk = this.#targets.filter(({ state }) => !hasPrimary(state) || state.isOnDisk)
    const names = [...lacking, ...onDisk.map(({ saved }) => saved.name)]
    for (const name of names) list.mark(name, this.#id, 'listed')
    if (names.length > 0) await list.sync()
    for (const name of this.skipped)
      this.#system.log.warn(`replica group "${name}" is not restored yet, because it does not run; keep the backup`)
    await this.#restore(this.#targets.filter(({ state }) => hasPrimary(state)).map(({ saved }) => saved))
  }

  /** Restores each skipped group when it starts, unless an operator has restored or deleted it first. It ends with the system. */
  async restoreSkipped(): Promise<void> {
    const system = this.#system
    const waiting = new Set(this.#targets.filter(({ state }) => !hasPrimary(state)).map(({ saved }) => saved))
    while (waiting.size > 0) {
      await sleep(system, SKIPPED_POLL_MS)
      for (const saved of waiting)
        try {
          if (await this.#restoreIfStarted(saved)) waiting.delete(saved)
        } catch (error) {
          if (internalsOf(system).isStopping) return
          const what = `cannot restore replica group "${saved.name}"`
          const isFinal = error instanceof BackupError && error.reason !== 'unavailable' && error.reason !== 'bucket'
          if (isFinal && waiting.delete(saved)) system.log.error(what, error)
          else logRetry(system, error, { what, maxDelayMs: COPY_MS })
        }
    }
  }

  /** @returns false if the group still needs its state */
  async #restoreIfStarted(saved: SavedGroup): Promise<boolean> {
    const state = await stateOf(this.#system, saved.name)
    const isDeleted = this.#system.extension(groupList).marksOf(saved.name)?.deleted.includes(this.#id) === true
    if (isDeleted || state?.hasWrites === true || state?.ids.includes(this.#id) === true) return true
    if (hasPrimary(state)) await this.#restore([saved])
    return hasPrimary(state)
  }

  /** Reads the backup once. A group starts as soon as the one before has taken its chunks. */
  async #restore(groups: readonly SavedGroup[]): Promise<void> {
    if (groups.length === 0) return
    const chunks = new ChunkCursor(this.#backup.groupChunks())
    const outcomes: Promise<PromiseSettledResult<void>[]>[] = []
    for (const saved of groups) {
      const read = Promise.withResolvers<void>()
      const outcome = Promise.allSettled([this.#replace(saved, chunks.of(saved.name, read.resolve))])
      outcomes.push(outcome)
      const early = await Promise.race([read.promise, outcome])
      if (early?.[0].status === 'rejected') break
    }
    const failure = (await Promise.all(outcomes)).flat().find((outcome) => outcome.status === 'rejected')
    await chunks.close()
    if (failure !== undefined) throw chunks.error ?? failure.reason
  }

  async #replace(saved: SavedGroup, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const system = this.#system
    const operator = operatorOf(system, saved.name)
    if (operator === null)
      throw new BackupError('unavailable', `the nodes of replica group "${saved.name}" have stopped`)
    const source = offerChunks(system, chunks)
    try {
      const order = { backup: { source, hasWrites: true }, force: false, origin: originOf(this.#backup, saved) }
      await operator.replace(order, { untilMs: system.clock.now() + COPY_MS, signal: undefined })
    } finally {
      source.tell('close')
    }
  }
}

/** Hands the chunks of a backup to one group after the other. */
class ChunkCursor {
  /** The failure of the backup. A group on another node would report it as its own. */
  error: unknown = null
  readonly #chunks: AsyncGenerator<GroupChunk, void, undefined>
  /** Undefined at the end; null before the start. */
  #next: GroupChunk | undefined | null = null

  constructor(chunks: AsyncGenerator<GroupChunk, void, undefined>) {
    this.#chunks = chunks
  }

  /** @param onEnd called when the cursor has passed the group, before its last chunk is yielded */
  async *of(group: string, onEnd: () => void): AsyncGenerator<Uint8Array, void, undefined> {
    while (this.#next !== undefined && this.#next?.group !== group) await this.#advance()
    for (let chunk = this.#next; chunk != null;) {
      const { bytes } = chunk
      const next = await this.#advance()
      chunk = next?.group === group ? next : undefined
      if (chunk === undefined) onEnd()
      yield bytes
    }
  }

  async close(): Promise<void> {
    await this.#chunks.return()
  }

  async #advance(): Promise<GroupChunk | undefined> {
    try {
      this.#next = (await this.#chunks.next()).value ?? undefined
      return this.#next
    } catch (error) {
      this.error = error
      throw error
    }
  }
}

async function startedTarget(system: ActorSystem, saved: SavedGroup, timeoutMs: number): Promise<Target> {
  const startMs = system.clock.now()
  for (; ; await sleep(system, POLL_MS)) {
    const state = await stateOf(system, saved.name)
    const limitMs = state === null ? Math.min(JOIN_MS, timeoutMs) : timeoutMs
    if (state?.outage === null || system.clock.now() - startMs >= limitMs) return { saved, state }
  }
}

function hasPrimary(state: GroupState | null): state is GroupState {
  return state?.outage === null
}

function originOf({ head }: BackupSource, { ids }: SavedGroup): string {
  return `${ids[0]} at ${head.atMs}`
}
