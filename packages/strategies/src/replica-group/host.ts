import { type ActorSystem, type Context, DiskFullError, type Handlers, InvalidOptionError } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { HistoryLostError } from '../consensus/raft/errors.ts'
import { ConversionError, StateVersionError } from '../consensus/raft/state-version.ts'
import { type BootstrapStep, bootstrapStep, firstView, takesRequests } from './bootstrap.ts'
import { Comparison } from './comparison/comparison.ts'
import { Controller } from './controller.ts'
import { Departure } from './departure.ts'
import { groupStore, listView, objectionOf, objectorOf, obstacleOf } from './listing.ts'
import { LocalReplica } from './local-replica.ts'
import { Agent } from './operations/agent.ts'
import type { Settings } from './options.ts'
import { Polls } from './outputs/polls.ts'
import { ReplayError } from './replay-guard.ts'
import { filesOf } from './replica-storage.ts'
import { type HostMessages, hostProtocol, Roster } from './roster.ts'
import type { Route } from './route.ts'
import { countReplica, siteOf } from './spread.ts'
import { conflictOf, differingNode, fullDisksOf, statusOf, unreadinessOf } from './status.ts'
import { isOutdated, mayLogChanges, outdatedOf, VersionControl } from './updates/version-control.ts'
import { chooseView, idOf, mayAllVote, primaryOf, type Report } from './view.ts'

const TICK_MS = 100
const IDLE_TICK_MS = 500
/** A start or a failover takes less time, and is not logged. */
const PROBLEM_MS = 4_000
/** A connected node that has the group reports within this time. */
const INTRODUCTION_MS = 3_000

/** One node's part of a replica group. All its decisions follow from the reports of the nodes: start at `#tick`. */
export class Host {
  readonly #ctx: Context<HostMessages>
  readonly #system: ActorSystem
  readonly #settings: Settings
  readonly #onRoute: (route: Route) => void
  readonly #replica: LocalReplica
  readonly #roster: Roster
  readonly #comparison: Comparison
  readonly #versions: VersionControl
  readonly #agent: Agent
  readonly #polls: Polls
  #controller: Controller | null = null
  #pending: { readonly action: BootstrapStep['action']; readonly sinceMs: number } | null = null
  #problem: { readonly text: string | null; readonly logAtMs: number } = { text: null, logAtMs: 0 }
  /** Whether its strategy or its version keeps this node from running a replica. */
  #isRefused = false
  /** A node that was ready stays so: the loss of another one must not take it out of a load balancer. */
  #wasReady = false
  /** When the group last had a primary, or was about to recover. */
  #aliveMs = Number.NEGATIVE_INFINITY
  /** The time since which only connected nodes without the group have kept it from starting; null otherwise. */
  #heldUpMs: number | null = null
  #departure: Departure | null = null

  constructor(ctx: Context<HostMessages>, system: ActorSystem, settings: Settings, onRoute: (route: Route) => void) {
    this.#ctx = ctx
    this.#system = system
    this.#settings = settings
    this.#onRoute = onRoute
    this.#replica = new LocalReplica(ctx, settings, system)
    this.#comparison = new Comparison(ctx, system, settings, this.#replica)
    this.#versions = new VersionControl(ctx, settings)
    this.#polls = new Polls(ctx, system, settings.program, this.#replica)
    const parts = {
      system,
      settings,
      replica: this.#replica,
      reports: () => this.#reports,
      hosts: () => this.#roster.hosts,
    }
    this.#agent = new Agent(ctx, parts)
    this.#roster = new Roster(ctx, this.#report)
    ctx.register(hostProtocol(settings.name))
    ctx.subscribe(hostProtocol(settings.name), '$hosts', { reachable: true })
    ctx.onStop(() => this.#endHistory())
  }

  get handlers(): Handlers<HostMessages> {
    return {
      ...this.#agent.handlers,
      $exchange: ({ from, ...sent }) => {
        // A node that is about to end may have the latest view, and be missing from the roster at the next tick.
        if (sent.report.stop !== 'none') this.#replica.view = chooseView([...this.#reports, sent.report])
        return this.#roster.answer(from, sent)
      },
      $digests: (sent) => this.#comparison.receive(sent),
      $poll: (poll) => this.#polls.answer(poll),
      $hosts: (reachable) => {
        this.#roster.update(reachable)
        this.#tick()
      },
      $tick: () => this.#tick(),
      childFailed: ({ error }) => this.#replica.failed(error),
      $ended: () => {
        this.#replica.ended()
        this.#ctx.self.tell('$tick')
      },
      $leave: () => {
        const reply = this.#ctx.reply<void>()
        this.#replica.catchUp()
        this.#departure = new Departure(this.#system, this.#settings, () =>
          this.#ctx.task(() => this.#replica.saveState().finally(() => reply.resolve())),
        )
        this.#ctx.self.tell('$tick')
        return reply
      },
    }
  }

  #tick(): void {
    const replica = this.#replica
    replica.view = chooseView(this.#reports)
    const loaded = this.#reports.filter((one) => one.replica.phase !== 'loading')
    if (loaded.length >= this.#settings.majority) replica.isViewConfirmed = true
    replica.mayAllVote = mayAllVote(this.#reports)
    replica.mayLogChanges = mayLogChanges(replica.view, this.#reports)
    const hasOtherStrategy = differingNode(this.#reports, this.#settings) !== undefined
    this.#isRefused = hasOtherStrategy || isOutdated(replica.view, this.#settings.program.version)
    this.#bootstrap()
    replica.tick(!this.#isRefused)
    this.#control()
    const store = this.#system.extension(groupStore).current
    if (store !== null && replica.view !== null) listView(store, this.#settings.name, replica.view)
    const reports = this.#reports
    countReplica(this.#system, this.#settings, reports[0]!)
    this.#roster.publish(reports[0]!)
    const primary = primaryOf(replica.view, reports)
    const otherPrimary = this.#roster.hosts.find(({ report }) => report === primary)?.host
    this.#route(reports, otherPrimary ?? (primary === undefined ? null : this.#ctx.self))
    this.#comparison.tick(otherPrimary)
    if (primary !== undefined || this.#pending !== null) this.#aliveMs = this.#ctx.clock.now()
    this.#departure?.tick(reports, this.#aliveMs)
    const isIdle = replica.isIdle && this.#problem.text === null && this.#departure === null
    this.#ctx.timer('tick').after(isIdle ? IDLE_TICK_MS : TICK_MS, '$tick')
  }

  get #reports(): readonly Report[] {
    return [this.#report, ...this.#roster.others]
  }

  get #report(): Report {
    const { id, view, state: replica, hasWrites, error } = this.#replica
    const { terms, disk, holdsCopies, program } = this.#settings
    const { name: node, address } = this.#system
    const isEligible = holdsCopies && error === null && !this.#isRefused && !internalsOf(this.#system).isStopping
    // A replica from the time before `holdsCopies: false` is replaced like that of a node that stops.
    const stop = this.#departure?.stop ?? (holdsCopies ? 'none' : 'waiting')
    const store = this.#system.extension(groupStore).current
    const obstacle = store && view && obstacleOf(store, this.#settings.name, view)
    const site = siteOf(this.#system, this.#settings)
    const identity = { id, node, address, isDurable: disk !== null, ...site, ...this.#agent.report }
    return {
      ...identity,
      view,
      terms,
      replica,
      hasWrites,
      isEligible,
      stop,
      codeVersion: program.version,
      readsChanges: true,
      ...(obstacle !== null && { obstacle }),
      ...(this.#replica.isFull && { isFull: true }),
    }
  }

  /** Whether every node that may know of the group has reported. */
  get #hasAllReports(): boolean {
    const { members, uid } = this.#system
    if (members.some((member) => member.uid === uid && member.state === 'joining')) return false
    return this.#system.findAll(hostProtocol(this.#settings.name)).length === this.#roster.others.length + 1
  }

  #bootstrap(): void {
    const step = bootstrapStep(this.#reports, this.#settings)
    if (step === null || this.#isRefused || !this.#hasAllReports) {
      this.#pending = null
      return
    }
    const { action, afterMs } = step
    const nowMs = this.#ctx.clock.now()
    if (this.#pending?.action !== action) this.#pending = { action, sinceMs: nowMs }
    if (nowMs - this.#pending.sinceMs < afterMs + 4 * networkOf(this.#system).lagMs) return
    if (action === 'freeze') this.#replica.view = { ...this.#replica.view!, phase: 'recovering' }
    else this.#startHistory(action === 'continue')
  }

  #startHistory(isContinued: boolean): void {
    const previous = this.#replica.view
    const title = `replica group "${this.#settings.name}"`
    this.#replica.startHistory(isContinued, (id) => {
      if (isContinued)
        this.#ctx.log.warn(
          `${title} has lost its quorum, and continues from this node; writes that only the lost replicas had are gone`,
        )
      else if (previous?.hasWrites === true) this.#ctx.log.error(`${title} has lost all its replicas, and starts empty`)
      return firstView({ ...idOf(this.#report), id }, this.#settings, previous, isContinued)
    })
  }

  #control(): void {
    const { leading, view } = this.#replica
    if (leading?.member.core.leadership !== this.#controller?.leadership)
      this.#controller = leading && new Controller(this.#ctx, this.#settings, leading.member, leading.ref)
    if (leading === null) return
    const versioned = this.#versions.tick(view!, this.#reports, leading)
    // A node may not have seen yet that it is outdated.
    const reports = this.#reports.map((one) =>
      isOutdated(versioned, one.codeVersion) || (versioned.logsChanges && !one.readsChanges)
        ? { ...one, isEligible: false }
        : one,
    )
    this.#replica.view = this.#controller!.tick(versioned, reports)
  }

  #route(reports: readonly Report[], primary: Route['primary']): void {
    const { view, error } = this.#replica
    const status = statusOf(reports, this.#settings)
    const outdated = outdatedOf(view, this.#settings)
    const conflict = conflictOf(reports, this.#settings) ?? (view?.state?.canDowngrade === true ? null : outdated)
    const failure = error && failureOf(this.#settings.name, error)
    const unreadiness = outdated ?? (this.#wasReady ? conflict : (failure ?? unreadinessOf(reports, this.#settings)))
    this.#wasReady ||= unreadiness === null
    const whyNotReady = this.#awaitsUpdate(reports) ? failure : unreadiness
    // An objection does not delay the readiness: the rest of a rolling update may bring the state back.
    const objector = objectorOf(reports)
    const objection = objector === undefined ? null : objectionOf(objector, this.#settings.name)
    const isOpen = outdated === null && objection === null && takesRequests(reports, this.#settings)
    const history = isOpen ? view!.history : null
    const fullDisks = fullDisksOf(reports, this.#settings)
    const problem =
      outdated ?? (status.problem === null ? objection : (conflict ?? fullDisks ?? failure ?? status.problem))
    const isLost = problem === objection && objector?.obstacle === 'lost'
    const isRehearsal = this.#system.extension(groupStore).current?.isRehearsal === true
    this.#replica.isOpen = isOpen && conflict === null && fullDisks === null && !isRehearsal
    this.#onRoute({
      history,
      conflict,
      fullDisks,
      primary,
      local: this.#replica.member?.recent ?? null,
      status: {
        ...status,
        ...(view?.state && { version: view.state.version }),
        ...(isLost && { isLost }),
        problem,
        whyNotReady,
      },
    })
    this.#logOnce(problem ?? failure, (conflict ?? failure) === null ? PROBLEM_MS : 0)
  }

  /** A rolling update that adds the group, or brings it back, reaches the second node only when the first one is ready. */
  #awaitsUpdate(reports: readonly Report[]): boolean {
    const { majority } = this.#settings
    const nowMs = this.#ctx.clock.now()
    const nodes = 1 + this.#system.peers.filter(({ role }) => role !== 'client').length
    const eligible = reports.filter(({ isEligible }) => isEligible).length
    const isHeldUp = eligible < majority && eligible + nodes - reports.length >= majority
    this.#heldUpMs = isHeldUp ? (this.#heldUpMs ?? nowMs) : null
    return nowMs - (this.#heldUpMs ?? nowMs) >= INTRODUCTION_MS
  }

  #logOnce(text: string | null, afterMs: number): void {
    const nowMs = this.#ctx.clock.now()
    if (text !== this.#problem.text) this.#problem = { text, logAtMs: nowMs + afterMs }
    if (text === null || nowMs < this.#problem.logAtMs) return
    this.#problem = { text, logAtMs: Number.POSITIVE_INFINITY }
    this.#ctx.log.warn(text)
  }

  /** The last replica in memory ends. Nodes without a replica would otherwise wait for its return. */
  #endHistory(): void {
    const report = this.#report
    const { id, view, isDurable } = report
    if (isDurable || view?.members.length !== 1 || view.members[0]!.id !== id) return
    this.#roster.farewell({ ...report, view: { ...view, version: view.version + 1, phase: 'recovering', members: [] } })
  }
}

function failureOf(name: string, error: Error): string {
  if (error instanceof ReplayError) return `replica group "${name}" holds this node's replica back: ${error.message}`
  if (error instanceof DiskFullError)
    return `replica group "${name}" cannot write to this node's disk, which is full; free some space, or enlarge it`
  if (error instanceof ConversionError)
    return `replica group "${name}" cannot use this node's replica: ${error.message}; a primary rebuilds it, and otherwise fix the conversion`
  if (error instanceof StateVersionError)
    return `replica group "${name}" cannot use this node's replica: ${error.message}; a primary rebuilds it, and otherwise run that version`
  // The files are intact, so no advice may delete them.
  if (error instanceof InvalidOptionError)
    return `replica group "${name}" cannot use this node's replica: ${error.message}; run the code that has stored it`
  // The rest of the message is advice for other users of the storage.
  const [cause] = error.message.split(/; |\. /)
  const wayOut =
    error instanceof HistoryLostError
      ? 'the group rebuilds it'
      : `check the disk, or delete ${filesOf(name)}, and restart the node, which copies the state from the others`
  return `replica group "${name}" cannot use this node's replica: ${cause}; ${wayOut}`
}
