/* The replica groups in the backup of a store. Each is captured after the snapshot of the rows, so it has every write that those refer to. */
import type { ActorSystem } from '@troupe/core'
import { retry } from '@troupe/core/internal/operations'
import { type GroupState, GroupUnavailableError, operatorOf, runningGroups } from '@troupe/strategies/internal'
import { groupList } from '../groups/group-list.ts'
import { BackupError, EngineError } from '../rows/errors.ts'
import { groupLabel, groupNamed } from '../shards/group-marks.ts'
import { type BackupHead, pagesOfChunk, type SavedGroup, writeBackup } from './format.ts'

const RETRY_MS = 200

interface Found {
  readonly name: string
  /** Null if no node answers for it. */
  readonly state: GroupState | null
  /** Why a backup would lack its state; null if it would not. */
  readonly problem: string | null
}

export class GroupBackup {
  /** Whether the cluster runs a group that is not omitted. */
  hasAny = false
  readonly #system: ActorSystem
  readonly #omitted: readonly string[]
  readonly #timeoutMs: number

  private constructor(system: ActorSystem, omit: readonly string[], timeoutMs: number) {
    this.#system = system
    this.#omitted = omit.flatMap((label) => groupNamed(label) ?? [])
    this.#timeoutMs = timeoutMs
  }

  /** Waits until each group can be backed up, so that the snapshot of the rows need not. @throws {BackupError} */
  static async prepared(system: ActorSystem, omit: readonly string[], timeoutMs: number): Promise<GroupBackup> {
    const backup = new GroupBackup(system, omit, timeoutMs)
    backup.hasAny = (await backup.#groups()).length > 0
    return backup
  }

  /** Like `writeBackup`, with the groups. Call it after the snapshot of the rows. */
  async *writeWith(head: BackupHead, pages: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    const groups = this.hasAny ? await this.#groups() : []
    yield* writeBackup(groups.length === 0 ? head : { ...head, groups }, this.#before(pages, groups))
  }

  async *#before(
    pages: AsyncIterable<Uint8Array>,
    groups: readonly SavedGroup[],
  ): AsyncGenerator<Uint8Array, void, undefined> {
    for (const { name } of groups.filter(({ hasWrites }) => hasWrites)) {
      const incomplete = (cause?: unknown): BackupError =>
        new BackupError(
          'unavailable',
          `the backup is incomplete: the nodes of replica group "${name}" do not answer; make a new backup`,
          cause,
        )
      const operator = operatorOf(this.#system, name)
      if (operator === null) throw incomplete()
      try {
        const deadline = { untilMs: this.#system.clock.now() + this.#timeoutMs, signal: undefined }
        for await (const bytes of operator.backup(deadline)) yield* pagesOfChunk({ group: name, bytes })
      } catch (error) {
        throw error instanceof GroupUnavailableError ? incomplete(error) : error
      }
    }
    yield* pages
  }

  #groups(): Promise<readonly SavedGroup[]> {
    const system = this.#system
    const attempt = async (): Promise<readonly SavedGroup[]> => {
      const groups = await findGroups(system, this.#omitted)
      const lacking = groups.filter(({ problem }) => problem !== null)
      if (lacking.length > 0) {
        const wayOut = `or leave it out with the option omit (--omit ${lacking.map(({ name }) => groupLabel(name))})`
        throw new BackupError('unavailable', `no backup was made: ${lacking[0]!.problem}; ${wayOut}`)
      }
      return groups.map(({ name, state }) => ({ name, ids: state!.ids, hasWrites: state!.hasWrites }))
    }
    return retry(system, attempt, {
      what: 'cannot back up the replica groups',
      delayMs: RETRY_MS,
      untilMs: system.clock.now() + this.#timeoutMs,
      isFinal: (error) => !(error instanceof BackupError),
      isExpected: true,
    })
  }
}

/** The names of the groups that a backup would lack now. */
export async function unservedGroups(system: ActorSystem): Promise<readonly string[]> {
  return (await findGroups(system, [])).flatMap(({ name, problem }) => (problem === null ? [] : name))
}

/** @returns null if no node answers for the group */
export async function stateOf(system: ActorSystem, name: string): Promise<GroupState | null> {
  try {
    return (await operatorOf(system, name)?.state()) ?? null
  } catch (error) {
    if (error instanceof GroupUnavailableError) return null
    throw error
  }
}

/** Finds the groups that are listed or run. @throws {BackupError} */
async function findGroups(system: ActorSystem, omitted: readonly string[]): Promise<readonly Found[]> {
  const list = system.extension(groupList)
  await list.refresh().catch((error: unknown) => {
    if (!(error instanceof EngineError)) throw error
    throw new BackupError('unavailable', `no backup was made: ${error.message}`, error)
  })
  const listed = new Set(list.names)
  const names = [...new Set([...listed, ...(await runningGroups(system))])].filter((name) => !omitted.includes(name))
  const find = async (name: string): Promise<Found> => {
    const state = await stateOf(system, name)
    if (state === null) {
      const wayOut = `start a node that joins it, or run "troupe delete-group ${name} --yes"`
      return { name, state, problem: `no running node has joined replica group "${name}"; ${wayOut}` }
    }
    // A group that a rolling update is adding has no primary yet, and nothing to lose.
    const mayHaveWrites = state.hasWrites || listed.has(name)
    return { name, state, problem: mayHaveWrites ? (state.outage ?? state.doubt) : null }
  }
  return Promise.all(names.sort().map(find))
}
