import type { Context } from '@troupe/core'
import { logRetry } from '@troupe/core/internal/operations'
import { isVoter } from '../consensus/raft/core/configuration.ts'
import type { Leadership } from '../consensus/raft/core/leadership.ts'
import type { MemberRef } from '../consensus/raft/group.ts'
import type { RunningMember } from '../consensus/raft/raft.ts'
import type { Settings } from './options.ts'
import { nextMove, type Placed, type PlacementStep, placementStep } from './placement.ts'
import type { HostMessages } from './roster.ts'
import { type Candidate, candidateOf } from './spread.ts'
import { drainOf, hasEnded, idOf, isUsable, type ReplicaId, type Report, type View, type ViewMember } from './view.ts'

/** A new primary hears of each running replica within this time. */
const SILENT_MS = 100
/** A spare replaces a replica that is unreachable for this long. */
const ABSENT_MS = 5_000
/** The same for one that answers but stores nothing, as with a stalled disk. */
const STALLED_MS = 15_000
/** A current replica has the entries that were committed this long ago. */
const LAG_MS = 1_000
/** Longer than a large state takes to be saved. */
const SNAPSHOT_MS = 600_000
/** A new group with a majority waits this long for its other replicas. A request with the default timeout outlasts it. */
const FORMING_MS = 3_000
/** A replica moves to a node with a lower load after up to three times this delay. */
const MOVE_MS = 3_000
/** That node must have offered a replica for this long, or for half of the primary's term, because it may come and go. */
const STEADY_MS = 30_000

/** Runs on the primary for one term. It publishes the view, and changes the members one step at a time. */
export class Controller {
  readonly leadership: Leadership
  readonly #ctx: Context<HostMessages>
  readonly #settings: Settings
  readonly #member: RunningMember
  readonly #ref: MemberRef
  /** The start of each replica's silence, by id. */
  readonly #silentSinceMs = new Map<string, number>()
  /** The last entry of each lagging voter, and the time at which it stored that entry. */
  readonly #lags = new Map<string, { readonly match: number; readonly sinceMs: number }>()
  /** Two samples of the commit index, `LAG_MS` apart. */
  #commits: { readonly earlier: number; readonly later: number; readonly atMs: number }
  /** The applied index at the last tick, and the one up to which the backups were asked for their results. */
  #results = { applied: 0, compared: 0 }
  /** The change that is under way. */
  #step: PlacementStep | null = null
  /** The loads under which a move is planned, and its time. */
  #move: { readonly loads: string; readonly atMs: number } | null = null
  readonly #startedMs: number
  /** Since when each spare has been on offer, by id. */
  #offeredMs: ReadonlyMap<string, number> = new Map()
  /** Since when a group that is forming has had a majority. */
  #majoritySinceMs: number | null = null

  constructor(ctx: Context<HostMessages>, settings: Settings, member: RunningMember, ref: MemberRef) {
    this.leadership = member.core.leadership!
    this.#ctx = ctx
    this.#settings = settings
    this.#member = member
    this.#ref = ref
    this.#startedMs = ctx.clock.now()
    this.#commits = { earlier: 0, later: member.core.log.committed, atMs: ctx.clock.now() }
  }

  /** @returns the next view, or the same one if nothing has changed */
  tick(view: View, reports: readonly Report[]): View {
    const { core, machine } = this.#member
    const { terms } = this.#settings
    this.#sample()
    this.#compareResults()
    const placed = [...this.leadership.progress.keys()].map((id) => this.#placed(id, view, reports))
    const spares = this.#spares(view, reports)
    this.#offeredMs = new Map(spares.map(({ id }) => [id, this.#offeredMs.get(id) ?? this.#ctx.clock.now()]))
    const phase: View['phase'] =
      view.phase === 'forming' && !this.#hasFormed(placed, view, reports) ? 'forming' : 'serving'
    if (this.#step === null) this.#place(placed, spares, reports)

    const members = placed.map((one) => ({ ...one.identity, isVoter: one.isVoter, state: one.state }))
    const isKnown = (node: string): boolean => [...reports, ...members].some((one) => one.node === node)
    const drained = view.drained?.filter(({ node, mode }) => mode === 'drained' || isKnown(node))
    const next = {
      ...view,
      term: core.term,
      phase,
      terms,
      members,
      hasWrites: machine.isUsed,
      ...(drained && { drained }),
    }
    return JSON.stringify(next) === JSON.stringify(view)
      ? view
      : { ...next, version: view.version + 1, index: core.log.applied }
  }

  /** With a bare majority, one crash would stop the group. So it also waits for the replicas that connected nodes can hold. */
  #hasFormed(placed: readonly Placed[], view: View, reports: readonly Report[]): boolean {
    const { terms, majority } = this.#settings
    const isConnected = ({ id }: Placed): boolean => reports.some((one) => one.id === id)
    const voters = placed.filter((one) => one.isVoter && one.state === 'current' && isConnected(one))
    if (voters.length < majority) return false
    const nowMs = this.#ctx.clock.now()
    this.#majoritySinceMs ??= nowMs
    const possible = Math.min(terms.copies, reports.filter((one) => isUsable(one, view)).length)
    if (voters.length >= possible) return true
    // A large state, as after a restore, takes its time.
    const isCopying = this.#member.machine.isUsed && placed.some(({ state }) => state === 'catching-up')
    const limitMs = isCopying ? STALLED_MS : FORMING_MS
    // A new replica needs several round trips.
    const lagMs = Math.max(...placed.map(({ id }) => this.#member.core.lagMs(id)))
    return nowMs - this.#majoritySinceMs >= limitMs + 8 * lagMs
  }

  #sample(): void {
    const { core } = this.#member
    const { progress } = this.leadership
    const nowMs = this.#ctx.clock.now()
    if (nowMs - this.#commits.atMs >= LAG_MS + 2 * core.lagMs(null))
      this.#commits = { earlier: this.#commits.later, later: core.log.committed, atMs: nowMs }
    for (const id of this.#silentSinceMs.keys()) if (!progress.has(id)) this.#silentSinceMs.delete(id)
    for (const id of this.#lags.keys()) if (!progress.has(id)) this.#lags.delete(id)
    for (const [id, { isActive, wasActive, isAbsent, match, state }] of progress) {
      if (match >= this.#commits.earlier || state === 'snapshot' || !isVoter(core.configuration, id))
        this.#lags.delete(id)
      else if (this.#lags.get(id)?.match !== match) this.#lags.set(id, { match, sinceMs: nowMs })
      if ((isActive || wasActive) && !isAbsent) this.#silentSinceMs.delete(id)
      else if (!this.#silentSinceMs.has(id)) this.#silentSinceMs.set(id, nowMs)
    }
  }

  /** Backups report their results in their next reply, so a pause in the writes needs one more round. */
  #compareResults(): void {
    const { applied } = this.#member.core.log
    const isPaused = applied === this.#results.applied
    if (isPaused && applied > this.#results.compared) {
      this.#results.compared = applied
      this.#ref.ask('$readIndex').catch((error) => logRetry(this.#ctx, error, { what: 'cannot reach the backups' }))
    }
    this.#results.applied = applied
  }

  #isStalled(id: string): boolean {
    return this.#ctx.clock.now() - (this.#lags.get(id)?.sinceMs ?? Number.POSITIVE_INFINITY) >= STALLED_MS
  }

  #placed(id: string, view: View, reports: readonly Report[]): Placed & { readonly identity: ReplicaId } {
    const { core } = this.#member
    const report = reports.find((one) => one.id === id)
    const known = view.members.find((one) => one.id === id)
    const votes = isVoter(core.configuration, id)
    const silentMs = this.#ctx.clock.now() - (this.#silentSinceMs.get(id) ?? Number.POSITIVE_INFINITY)
    // Hysteresis: a replica needs more entries to become current than to stay current.
    const wasCurrent = votes && known?.state === 'current'
    const neededIndex = wasCurrent ? this.#commits.earlier : this.#commits.later
    const isBehind = this.leadership.progress.get(id)!.match < neededIndex
    const isUnannounced = this.#step?.id === id && this.#step.to === 'voter'

    let state: ViewMember['state'] = isBehind || isUnannounced ? 'catching-up' : 'current'
    if (silentMs >= SILENT_MS + 2 * core.lagMs(id)) state = 'unreachable'
    let loss: Placed['loss'] = silentMs >= ABSENT_MS || this.#isStalled(id) ? 'absent' : 'none'
    const isGone = state === 'unreachable' && known !== undefined && hasEnded(known, view, reports)
    if (isGone || report?.replica.phase === 'failed') loss = 'ended'
    const identity = idOf(report ?? known ?? { id, node: id, address: '', isDurable: true })
    const stop = report?.stop ?? 'none'
    const drain = drainOf(view, identity.node)
    return { ...candidateOf(report ?? identity), identity, isVoter: votes, state, loss, stop, drain }
  }

  #spares(view: View, reports: readonly Report[]): readonly Candidate[] {
    const isSpare = (one: Report): boolean =>
      isUsable(one, view) &&
      one.replica.phase === 'spare' &&
      one.view?.history === view.history &&
      !this.leadership.progress.has(one.id)
    return reports.filter(isSpare).map(candidateOf)
  }

  #place(placed: readonly Placed[], spares: readonly Candidate[], reports: readonly Report[]): void {
    const primary = placed.find(({ id }) => id === this.#member.core.id)!
    const hasApplied = ({ id }: Placed): boolean =>
      reports.some((one) => one.id === id && one.replica.phase === 'backup')
    const others = placed.filter((one) => one !== primary).sort((a, b) => Number(hasApplied(b)) - Number(hasApplied(a)))
    const step = placementStep(primary, others, spares, this.#settings) ?? this.#dueMove(placed, spares)
    if (step === null) return
    const hasDiverged = reports.some(
      ({ id, replica }) => id === step.id && replica.phase === 'failed' && replica.hasDiverged,
    )
    this.#ctx.task(() => this.#take(step, hasDiverged))
  }

  /** Groups do not coordinate. A move changes the loads, which restarts the random delays of the others, so they take turns. */
  #dueMove(placed: readonly Placed[], spares: readonly Candidate[]): PlacementStep | null {
    const nowMs = this.#ctx.clock.now()
    const steadyMs = Math.min(STEADY_MS, (nowMs - this.#startedMs) / 2)
    const isSteady = ({ id }: Candidate): boolean => nowMs - this.#offeredMs.get(id)! >= steadyMs
    const candidates = spares.map((spare) => (isSteady(spare) ? spare : { ...spare, load: null }))
    const move = nextMove(placed, candidates, this.#settings)
    const loads = [...placed, ...spares].map(({ load }) => load).join()
    if (move === null) this.#move = null
    else if (this.#move?.loads !== loads)
      this.#move = { loads, atMs: nowMs + MOVE_MS + this.#ctx.random.below(2 * MOVE_MS) }
    if (move === null || (move.gain === 'load' && nowMs < this.#move!.atMs)) return null
    this.#move = null
    return { id: move.id, to: 'learner' }
  }

  /** @param hasDiverged whether the step removes a replica whose results differ */
  async #take(step: PlacementStep, hasDiverged: boolean): Promise<void> {
    this.#step = step
    try {
      if (step.to === 'primary') return void (await this.#ref.ask('transfer', step.id))
      await this.#ref.ask('change', { steps: [step], transition: 'auto' })
      // A backup counts the new vote only once it knows that the change is committed. This round tells it.
      if (step.to === 'voter') await this.#ref.ask('$readIndex')
      if (hasDiverged) await this.#compact()
      if (!this.#ctx.signal.aborted) this.#ctx.self.tell('$tick')
    } catch (error) {
      logRetry(this.#ctx, error, { what: 'cannot change the replicas' })
    } finally {
      this.#step = null
    }
  }

  /** The successor of a diverged replica must start from a snapshot. If it diverges too, its removal repeats this. */
  async #compact(): Promise<void> {
    const warn = (error?: unknown): void => {
      if (this.#ctx.signal.aborted) return
      this.#ctx.log.warn('cannot save a snapshot, so a new replica may replay the log and get other results too', error)
    }
    try {
      if (!(await this.#ref.ask('$compact', undefined, { timeoutMs: SNAPSHOT_MS }))) warn()
    } catch (error) {
      warn(error)
    }
  }
}
