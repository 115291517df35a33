import { type ActorSystem, type Context, DiskFailedError, type DiskFullError } from '@troupe/core'
import { assert, toError } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { raftBackup, restoreRaft } from '../consensus/raft/backup.ts'
import { type EntryId, ORIGIN } from '../consensus/raft/core/raft-log.ts'
import { HistoryLostError } from '../consensus/raft/errors.ts'
import type { MemberRef } from '../consensus/raft/group.ts'
import { type MemberHost, type RunningMember, raftMember } from '../consensus/raft/raft.ts'
import type { RaftStorage } from '../consensus/raft/storage.ts'
import { Digests } from './comparison/digests.ts'
import type { Settings } from './options.ts'
import type { ReplayGuard } from './replay-guard.ts'
import { type GroupRecord, ReplicaStorage, STAGED } from './replica-storage.ts'
import type { HostMessages } from './roster.ts'
import { isErased, isSameView, protocolOf, type ReplicaState, type View } from './view.ts'

/** The data of a replica. */
interface Held {
  readonly history: string
  readonly storage: RaftStorage
  hasWrites: boolean
  /** The error that has stopped its member permanently. */
  failure: Error | null
  /** True from its load until it has caught up. Only the other replicas can tell whether the folder is the latest one. */
  isUnverified?: boolean
  /** Those of its last member, also after the end of that. */
  digests?: Digests
}

/** A Raft member, from its spawn until it has ended. */
interface Started {
  readonly ref: MemberRef
  member: RunningMember | null
}

/** Each phase has the data of the replica in `held`, and its member in `started`. */
type Phase =
  /** `loading`: the disk has not been read. `spare`: this node has no replica. */
  | { readonly name: 'loading' | 'spare'; readonly held: null; readonly started: null }
  /** No member runs on the data: it has yet to start, may not run, or has failed. */
  | { readonly name: 'stopped'; readonly held: Held; readonly started: null }
  /** It reports the end of its log for the recovery of `view`. Under a later view it counts as stopped, or as a spare. */
  | {
      readonly name: 'frozen'
      readonly held: Held | null
      readonly started: null
      readonly view: View
      readonly last: EntryId
    }
  /** `current`: it has caught up with the primary. `stopping`: its member has not ended yet. */
  | { readonly name: 'catching-up' | 'current' | 'stopping'; readonly held: Held; readonly started: Started }

/** A new history replaces the data, which leads to `stopped`, or to `stopping` while the former member runs. */
const NEXT_PHASES: Readonly<Record<Phase['name'], readonly Phase['name'][]>> = {
  loading: ['spare', 'stopped'],
  spare: ['stopped', 'frozen'],
  stopped: ['catching-up', 'frozen', 'spare', 'stopped'],
  frozen: ['catching-up', 'frozen', 'spare', 'stopped'],
  'catching-up': ['current', 'stopping', 'stopped'],
  current: ['catching-up', 'stopping', 'stopped'],
  stopping: ['stopping', 'stopped'],
}

const SPARE: Phase = { name: 'spare', held: null, started: null }

const RETRY_MS = 1_000
/** A disk counts as full for this long after it has refused a write. */
const FULL_MS = 2_000
const POLL_MS = 50
/** A stop waits this long for its snapshot. */
const SAVE_MS = 10_000
const OLDER_FOLDER =
  'its folder is an older copy, and it is the only replica, so start it with the latest folder if you can'
/** A replica has caught up when it applies all of the primary's entries within this time. @see Ongaro 2014, 4.2.1 */
const ROUND_MS = 1_000

/** Makes this node's replica follow the view: creates, runs, freezes and deletes it. It stores a view before it acts on it. */
export class LocalReplica {
  /** The id of the replica; on a spare, that of the next one. */
  id: string
  view: View | null = null
  /** Whether a majority of nodes has reported. Until then, `view` may be as outdated as the disk that it came from. */
  isViewConfirmed = false
  /** False once a voter is known to be absent or to have failed. */
  mayAllVote = true
  /** See `mayLogChanges`. */
  mayLogChanges = false
  /** Whether its alarms may run. One must not fill an empty history that refuses requests. */
  isOpen = false
  readonly #ctx: Context<HostMessages>
  readonly #settings: Settings
  readonly #messageBytes: number
  readonly #newId: () => string
  readonly #files: ReplicaStorage
  readonly #guard: ReplayGuard | null
  #phase: Phase = { name: 'loading', held: null, started: null }
  /** The record on the disk. */
  #saved: GroupRecord | null = null
  /** Whether a task is using the disk. No member starts meanwhile. */
  #isBusy = false
  #diskError: Error | null = null
  #full: { readonly error: DiskFullError; readonly untilMs: number } | null = null

  constructor(ctx: Context<HostMessages>, settings: Settings, system: ActorSystem) {
    const { runtime } = internalsOf(system)
    const { messageBytes } = networkOf(system)
    const newId = (): string => runtime.ids.next()
    this.id = newId()
    this.#messageBytes = messageBytes
    this.#ctx = ctx
    this.#settings = settings
    this.#newId = newId
    this.#files = new ReplicaStorage(system, settings.disk, settings.name)
    ctx.onStop(() => this.#files.close())
    this.#guard = settings.program.replays ? this.#files.replayGuard(ctx) : null
  }

  #enter(next: Phase): void {
    const { name } = this.#phase
    assert(NEXT_PHASES[name].includes(next.name), `a replica does not go from ${name} to ${next.name}`)
    this.#phase = next
  }

  /** The phase as the other nodes see it. */
  get state(): ReplicaState {
    const phase = this.#phase
    if (phase.name === 'loading') return { phase: 'loading' }
    if (phase.name === 'frozen' && isSameView(phase.view, this.view)) return { phase: 'frozen', last: phase.last }
    if (phase.held === null) return { phase: 'spare' }
    if (phase.held.failure !== null) return { phase: 'failed', hasDiverged: hasDiverged(phase.held) }
    if (this.leading !== null) return { phase: 'primary' }
    return { phase: phase.name === 'current' && this.member !== null ? 'backup' : 'catching-up' }
  }

  get error(): Error | null {
    return this.#diskError ?? this.#phase.held?.failure ?? this.#guard?.holdOf(this.id) ?? this.#fullError
  }

  /** Whether its log has no room. */
  get isFull(): boolean {
    return this.#fullError !== null
  }

  get #fullError(): DiskFullError | null {
    return this.#full !== null && this.#ctx.clock.now() < this.#full.untilMs ? this.#full.error : null
  }

  get hasWrites(): boolean {
    const { held } = this.#phase
    if (held === null || held.history !== this.view?.history) return false
    const member = this.#phase.started?.member ?? null
    if (held.hasWrites || member === null) return held.hasWrites
    // A backup may not know yet that a write is acknowledged.
    const { log } = member.core
    return member.machine.isUsed || log.from(log.applied + 1, Infinity)?.some(({ data }) => data.length > 0) === true
  }

  get digests(): Digests | null {
    return this.#phase.held?.history === this.view?.history ? (this.#phase.held?.digests ?? null) : null
  }

  get isIdle(): boolean {
    return this.#phase.started === null || this.member?.core.isQuiescent === true
  }

  /** The member while it leads. It knows the committed members only once it has applied an entry of its term. */
  get leading(): { readonly member: RunningMember; readonly ref: MemberRef } | null {
    const member = this.member
    if (member === null || this.#phase.held?.history !== this.view?.history) return null
    const { leadership, log, term } = member.core
    const leads = leadership !== null && log.applied > leadership.inherited.index && term >= this.view!.term
    return leads ? { member, ref: this.#phase.started!.ref } : null
  }

  /** The member while it runs, in any role. */
  get running(): { readonly member: RunningMember; readonly ref: MemberRef } | null {
    const member = this.member
    return member && { member, ref: this.#phase.started!.ref }
  }

  get member(): RunningMember | null {
    const member = this.#phase.name === 'stopping' ? null : this.#phase.started?.member
    return member?.signal.aborted === false ? member : null
  }

  get #isSaved(): boolean {
    const { view = null, replica } = this.#saved ?? {}
    return isSameView(view, this.view) && (replica?.hasDiverged === true) === hasDiverged(this.#phase.held)
  }

  /** Takes the next step towards the view. @param mayRun false keeps the replica's data, but stops its member */
  tick(mayRun: boolean): void {
    const { view } = this
    const { held } = this.#phase
    if (this.#phase.name === 'loading') return void this.#onDisk(() => this.#load())
    if (view === null) return
    this.#guard?.tick(this.member !== null)
    const isOfHistory = held === null || held.history === view.history
    const isMember = isOfHistory && view.members.some(({ id }) => id === this.id)
    if (isMember) this.#checkLog(view)
    if (!isMember || !mayRun || view.phase === 'recovering') this.#stop()
    if (!this.#isSaved) return void this.#onDisk(() => this.#save(view, this.id, held))
    if (this.#phase.started !== null || this.#isBusy) return
    if (!isMember) {
      if (held !== null) this.#onDisk(() => this.#drop(view))
    } else if (view.phase === 'recovering') {
      if (this.state.phase !== 'frozen') this.#onDisk(() => this.#freeze(view))
    } else if (held === null) this.#onDisk(() => this.#create(view))
    else if (mayRun && held.failure === null && this.#guard?.holdOf(this.id) == null) this.#start(held)
  }

  /** Starts a history with a new replica. @param isContinued whether that gets the state of the frozen one */
  startHistory(isContinued: boolean, viewOf: (id: string) => View): void {
    this.#onDisk(async () => {
      const id = this.#newId()
      const view = viewOf(id)
      const held = {
        history: id,
        storage: this.#files.open(id),
        hasWrites: isContinued && this.hasWrites,
        failure: null,
      }
      try {
        if (isContinued) await restoreRaft(held.storage, raftBackup(this.#phase.held!.storage), id)
      } catch (error) {
        await this.#files.remove(id)
        throw error
      } finally {
        if (isContinued) await this.#phase.held!.storage.close()
      }
      await this.#switchTo(view, id, held)
    })
  }

  /**
   * Starts a history with a state that `fill` stores first, while the current replica keeps running.
   *
   * @param viewOf called once that replica has stopped. If it throws, the replica starts again
   */
  async replaceHistory(
    fill: (storage: RaftStorage, id: string) => Promise<void>,
    viewOf: (id: string) => View,
  ): Promise<void> {
    const id = STAGED + this.#newId()
    const storage = this.#files.open(id)
    let view: View | null = null
    let isOwner = false
    try {
      await fill(storage, id)
      while (this.#isBusy) await this.#ctx.sleep(POLL_MS)
      this.#isBusy = isOwner = true
      await this.#stopped()
      view = viewOf(id)
      await this.#switchTo(view, id, { history: id, storage, hasWrites: view.hasWrites, failure: null })
    } finally {
      if (isOwner) this.#isBusy = false
      // A save that has failed may still have taken effect, and then needs the files.
      if (view === null) await this.#files.remove(id)
      if (!this.#ctx.signal.aborted) this.#ctx.self.tell('$tick')
    }
  }

  async #switchTo(view: View, id: string, held: Held): Promise<void> {
    const former = this.id
    await this.#save(view, id, held, former)
    this.id = id
    this.view = view
    this.#stop()
    const { started } = this.#phase
    this.#enter(started === null ? stoppedWith(held) : { name: 'stopping', held, started })
    await this.#stopped()
    await this.#files.remove(former)
  }

  async #stopped(): Promise<void> {
    this.#stop()
    while (this.#phase.started !== null) await this.#ctx.sleep(POLL_MS)
  }

  /** The replica counts as catching up until it has all that the primary has now. */
  catchUp(): void {
    const phase = this.#phase
    if (phase.name !== 'current') return
    this.#enter({ ...phase, name: 'catching-up' })
    this.#ctx.task(() => this.#awaitCatchUp(phase.held, phase.started))
  }

  /** Stores a snapshot before a graceful stop, because the next start may have other code, which must not replay this log. */
  async saveState(): Promise<void> {
    const ctx = this.#ctx
    const member = this.member
    if (member === null || this.#settings.disk === null) return
    const { ref } = this.#phase.started!
    const { log, leadership } = member.core
    const { lastIndex } = log
    // The backups learn of the last commit meanwhile.
    if (leadership !== null && leadership.progress.size > 1) await ctx.sleep(POLL_MS)
    for (let waitedMs = 0; log.applied < lastIndex && waitedMs < ROUND_MS; waitedMs += POLL_MS) await ctx.sleep(POLL_MS)
    const hasOperations = log.from(member.core.snapshot.index + 1, Infinity)?.some(({ data }) => data.length > 0)
    if (!member.machine.isUsed || hasOperations !== true) return
    const isSaved = await ref.ask('$compact', undefined, { timeoutMs: SAVE_MS }).catch(toError)
    if (isSaved === true) return
    ctx.log.warn(
      `stopping without a snapshot of replica group "${this.#settings.name}", so this node replays its log; ` +
        'start it with the same handlers, or with a higher version',
      isSaved === false ? undefined : isSaved,
    )
  }

  /** The member has failed, and is not restarted. */
  failed(error: Error): void {
    if (this.#phase.held !== null) this.#phase.held.failure = error
  }

  ended(): void {
    const phase = this.#phase
    assert(phase.started !== null, 'only a member that was started ends')
    phase.held.hasWrites ||= this.hasWrites
    this.#enter(stoppedWith(phase.held))
  }

  /** No primary can tell the only voter that its folder is outdated. The group recovers by itself only if that loses no write. */
  #checkLog(view: View): void {
    const last = this.member?.core.log.last
    const isOnlyVoter = view.members.every(({ id, isVoter }) => isVoter === (id === this.id))
    if (last === undefined || !isOnlyVoter || isAtLeast(last, view)) return
    this.failed(view.hasWrites ? new Error(OLDER_FOLDER) : new HistoryLostError(this.id, {}))
    this.#stop()
  }

  /** Runs one task at a time. A later tick chooses the task again if it was skipped, or has failed. */
  #onDisk(task: () => Promise<void>): void {
    if (this.#isBusy) return
    this.#isBusy = true
    this.#ctx.task(async (signal) => {
      try {
        await task()
        this.#diskError = null
      } catch (error) {
        this.#diskError = toError(error)
        await this.#ctx.sleep(RETRY_MS)
      }
      this.#isBusy = false
      if (!signal.aborted) this.#ctx.self.tell('$tick')
    })
  }

  async #load(): Promise<void> {
    const record = await this.#files.load()
    if (record?.replica != null) {
      const { id, history } = record.replica
      const storage = this.#files.open(id)
      // The view may be older than the first write.
      const hasWrites = record.view.hasWrites || (await mayHaveWrites(storage))
      await this.#guard?.load(id)
      const failure = record.replica.hasDiverged ? new HistoryLostError(id, {}) : null
      this.id = id
      this.#enter(stoppedWith({ history, storage, hasWrites, failure, isUnverified: true }))
    } else this.#enter(SPARE)
    this.#saved = record
    this.view = record?.view ?? this.view
  }

  async #save(view: View, id: string, held: Held | null, former?: string): Promise<void> {
    const record = { view, replica: held && { id, history: held.history, hasDiverged: hasDiverged(held) } }
    if (isErased(view, this.#saved?.view.history)) await this.#files.removeAllBut([this.id, id])
    await this.#files.save(former === undefined ? record : { ...record, former })
    this.#saved = record
  }

  async #create(view: View): Promise<void> {
    const held = { history: view.history, storage: this.#files.open(this.id), hasWrites: false, failure: null }
    await this.#save(view, this.id, held)
    this.#enter(stoppedWith(held))
  }

  /**
   * Deleting is safe for each of the three views that lack this replica: a majority has committed its removal, or a recovery has
   * continued a log that is at least as recent, or its history has no writes.
   */
  async #drop(view: View): Promise<void> {
    await this.#files.remove(this.id)
    await this.#save(view, this.id, null)
    this.#enter(SPARE)
    this.id = this.#newId()
  }

  async #freeze(view: View): Promise<void> {
    const { held } = this.#phase
    const stored = await held?.storage.load()
    await held?.storage.close()
    const { term, index } = stored?.entries.at(-1) ?? stored?.snapshot ?? ORIGIN
    this.#enter({ name: 'frozen', held, started: null, view, last: { term, index } })
  }

  #start(held: Held): void {
    const { history, storage } = held
    const { id } = this
    const { name, program, terms, acknowledgements } = this.#settings
    const host: MemberHost = {
      rule: {
        commitsAlone: terms.acks === 0 && terms.copies > 1,
        // A strategy that waits for all backups continues without those that the view shows to lag.
        needed: (backups) => acknowledgements(backups - laggingVoters(this.view!, id)),
      },
      // A log from the time when it was the only voter would replace the logs of all later replicas.
      mayLeadAlone: (last) => this.isViewConfirmed && isAtLeast(last, this.view!),
      mayBeOldCopy: () => held.isUnverified === true && this.mayAllVote,
      messageBytes: this.#messageBytes,
      hasLocalReader: this.#settings.reads === 'any',
      prepare: program.prepare,
      isOpen: () => this.isOpen && this.view?.history === history,
      mayActivate: () => this.mayLogChanges,
      loaded: (member) => {
        started.member = member
        held.digests = new Digests(member.machine, program, this.#ctx.clock)
        this.#guard?.started(id, member, held.digests)
      },
      applyLimit: () => this.#guard?.applyLimit() ?? Number.POSITIVE_INFINITY,
      applied: (entry, outcome, stateBytes) => {
        held.digests!.applied(entry, outcome, stateBytes)
        const checksum = started.member!.machine.checksumAt(entry.index) ?? 0
        this.#guard?.applied(entry, held.digests!.lastResult + checksum)
      },
      diskFull: (error) => {
        this.#full = { error, untilMs: this.#ctx.clock.now() + FULL_MS }
      },
    }
    const options = { id, storage, members: id === history ? [id] : [], isNewId: true }
    const ref = this.#ctx.spawn(raftMember(protocolOf(name, history), program.machine, options, host), {
      name: 'replica',
    })
    const started: Started = { ref, member: null }
    this.#enter({ name: 'catching-up', held, started })
    this.#ctx.watch(ref, '$ended')
    this.#ctx.task(() => this.#awaitCatchUp(held, started))
  }

  #stop(): void {
    const phase = this.#phase
    if (phase.name !== 'catching-up' && phase.name !== 'current') return
    this.#enter({ ...phase, name: 'stopping' })
    this.#ctx.stop(phase.started.ref)
  }

  async #awaitCatchUp(held: Held, started: Started): Promise<void> {
    const ctx = this.#ctx
    const isWaiting = (): boolean => this.#phase.started === started && this.#phase.name === 'catching-up'
    while (isWaiting()) {
      await ctx.sleep(POLL_MS)
      if (!isWaiting() || this.member?.core.leader == null) continue
      try {
        const index = await started.ref.ask('$readIndex', undefined, { timeoutMs: 5 * ROUND_MS })
        const untilMs = ctx.clock.now() + ROUND_MS
        while (isWaiting() && (this.member?.core.log.applied ?? 0) < index) await ctx.sleep(POLL_MS)
        if (!isWaiting() || ctx.clock.now() > untilMs) continue
        this.#enter({ name: 'current', held, started })
        held.isUnverified = false
      } catch (error) {
        if (!ctx.signal.aborted) logRetry(ctx, error, { what: 'cannot reach the primary' })
      }
    }
  }
}

function stoppedWith(held: Held): Phase {
  return { name: 'stopped', held, started: null }
}

function hasDiverged(held: Held | null): boolean {
  return held?.failure instanceof HistoryLostError
}

function isAtLeast(a: EntryId, b: EntryId): boolean {
  return a.term === b.term ? a.index >= b.index : a.term > b.term
}

function laggingVoters({ members }: View, primary: string): number {
  let count = 0
  for (const { id, isVoter, state } of members) if (isVoter && state !== 'current' && id !== primary) count++
  return count
}

async function mayHaveWrites(storage: RaftStorage): Promise<boolean> {
  try {
    const stored = await storage.load()
    await storage.close()
    return stored !== null && (stored.snapshot.index > 1 || stored.entries.some(({ data }) => data.length > 0))
  } catch (error) {
    // The next attempt may succeed. A wrong guess would put this replica in conflict with its group.
    if (error instanceof DiskFailedError) throw error
    // The member fails with the same error, and reports it.
    return true
  }
}
