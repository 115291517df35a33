import type { ActorSystem, Context, Deferred, Handlers, Ref } from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import { BackupError } from '@troupe/core/internal/operations'
import { replayRaft, restoreRaft } from '../../consensus/raft/backup.ts'
import type { RaftStorage } from '../../consensus/raft/storage.ts'
import { replacingView } from '../bootstrap.ts'
import { groupStore, hasWrites } from '../listing.ts'
import type { LocalReplica } from '../local-replica.ts'
import type { Settings } from '../options.ts'
import type { HostMessages } from '../roster.ts'
import { type Drain, type GivenUp, idOf, isSameId, type Report } from '../view.ts'
import { backupOf } from './backup-format.ts'
import { type ChunkSource, offerChunks, pullChunks } from './chunks.ts'

/** The messages by which an operator acts on a host. */
export interface OperatorMessages {
  /** Returns the reachable nodes after a delay in ms, beginning with this one. */
  $survey: (afterMs: number) => readonly SurveyedHost[]
  /** The primary records a drain in the view, or with `mode: null` deletes it. Other nodes ignore it. */
  $drain: (order: { readonly node: string; readonly mode: Drain['mode'] | null }) => void
  /** Declares that the replicas of the current view with these ids never return. */
  $giveUp: (ids: readonly string[]) => void
  /** Captures a state with all writes that were acknowledged before. Returns null if this node has no running replica. */
  $backup: () => Ref<ChunkSource> | null
  /** Starts a history on this node that ends the current one. Returns its id, or why it has not started. */
  $replace: (order: Replacement) => string | Refusal
}

export interface SurveyedHost {
  readonly report: Report
  readonly host: Ref<HostMessages>
}

export interface Replacement {
  /** Null for an empty state. */
  readonly backup: { readonly source: Ref<ChunkSource>; readonly hasWrites: boolean } | null
  /** Whether the current history ends even if it has writes. */
  readonly force: boolean
  /** A unique name of the backup. It joins the lineage, so that a repeated restore knows its own work. */
  readonly origin?: string
}

/** A `BackupError` as plain data, because an error loses its class between nodes. */
interface Refusal {
  readonly reason: BackupError['reason']
  readonly message: string
}

interface AgentParts {
  readonly system: ActorSystem
  readonly settings: Settings
  readonly replica: LocalReplica
  /** The other reachable nodes. */
  hosts(): readonly SurveyedHost[]
  /** Those of all reachable nodes, beginning with this one. */
  reports(): readonly Report[]
}

const POLL_MS = 20

/** Performs the orders of an operator on one host. The decisions are in group-operator.ts. */
export class Agent {
  readonly #ctx: Context<HostMessages>
  readonly #parts: AgentParts
  #givenUp: GivenUp | null = null

  constructor(ctx: Context<HostMessages>, parts: AgentParts) {
    this.#ctx = ctx
    this.#parts = parts
  }

  /** The fields that it adds to the report of this node. */
  get report(): Pick<Report, 'givenUp'> {
    return this.#givenUp === null ? {} : { givenUp: this.#givenUp }
  }

  get handlers(): Handlers<OperatorMessages> {
    return {
      $survey: (afterMs) => this.#inTask(() => this.#survey(afterMs)),
      $drain: ({ node, mode }) => this.#drain(node, mode),
      $giveUp: (ids) => this.#giveUp(ids),
      $backup: () => this.#inTask(() => this.#backup()),
      $replace: (order) => this.#inTask(() => this.#replace(order)),
    }
  }

  /** The host keeps ticking meanwhile. */
  #inTask<T>(work: () => Promise<T>): Deferred<T> {
    const reply = this.#ctx.reply<T>()
    this.#ctx.task(() => work().then(reply.resolve, reply.reject))
    return reply
  }

  async #survey(afterMs: number): Promise<readonly SurveyedHost[]> {
    await this.#ctx.sleep(afterMs)
    return [{ report: this.#parts.reports()[0]!, host: this.#ctx.self }, ...this.#parts.hosts()]
  }

  #drain(node: string, mode: Drain['mode'] | null): void {
    const { replica } = this.#parts
    if (replica.leading === null) return
    const view = replica.view!
    const others = (view.drained ?? []).filter((one) => one.node !== node)
    replica.view = { ...view, version: view.version + 1, drained: mode === null ? others : [...others, { node, mode }] }
    this.#ctx.self.tell('$tick')
  }

  #giveUp(ids: readonly string[]): void {
    const { history, term, version } = this.#parts.replica.view!
    const view = { history, term, version }
    const earlier = this.#givenUp !== null && isSameId(this.#givenUp.view, view) ? this.#givenUp.ids : []
    this.#givenUp = { view, ids: [...new Set([...earlier, ...ids])] }
    this.#ctx.self.tell('$tick')
  }

  async #backup(): Promise<Ref<ChunkSource> | null> {
    const { system, settings, replica } = this.#parts
    const { running } = replica
    if (running === null) return null
    const { member, ref } = running
    const index = await ref.ask('$readIndex')
    while (!member.signal.aborted && member.core.log.applied < index) await this.#ctx.sleep(POLL_MS)
    // The state and the log differ while a snapshot is being installed.
    if (member.signal.aborted || member.core.log.isInstalling) return null
    const pause = (): Promise<void> => this.#ctx.sleep(0)
    return offerChunks(system, backupOf(member, settings.name, system.clock.wall(), pause))
  }

  /** The current history serves until the new state is stored and has been read back. */
  async #replace({ backup, force, origin }: Replacement): Promise<string | Refusal> {
    const { system, settings, replica, reports } = this.#parts
    try {
      await replica.replaceHistory(
        async (storage, id) => {
          if (backup !== null) await this.#store(backup.source, storage, id)
        },
        (id) => {
          const all = reports()
          if (!force) checkEmpty(all, settings.name)
          const listed = system.extension(groupStore).current?.marksOf(settings.name)?.listed ?? []
          return replacingView({ ...idOf(all[0]!), id }, settings, all, {
            hasWrites: backup?.hasWrites === true,
            force,
            listed,
            origin,
          })
        },
      )
    } catch (error) {
      if (!(error instanceof BackupError)) throw error
      return { reason: error.reason, message: error.message }
    }
    const what = backup === null ? 'deleted, and starts empty' : 'restored from a backup'
    this.#ctx.log.warn(`replica group "${settings.name}" was ${what}`)
    return replica.id
  }

  async #store(source: Ref<ChunkSource>, storage: RaftStorage, id: string): Promise<void> {
    const { name, program } = this.#parts.settings
    await restoreRaft(storage, pullChunks(source), id)
    try {
      await replayRaft(storage, program.machine)
    } catch (error) {
      const what = `nothing was restored: the code of replica group "${name}" cannot load this state (${textsOf(error).message})`
      throw new BackupError('mismatch', `${what}; start the program that has written it`, error)
    } finally {
      await storage.close()
    }
  }
}

/** @throws {BackupError} if the group has writes */
export function checkEmpty(reports: readonly Report[], name: string): void {
  if (!hasWrites(reports)) return
  const what = `nothing was restored: replica group "${name}" already has writes`
  throw new BackupError('has-data', `${what}; set "force" to replace its state`)
}
