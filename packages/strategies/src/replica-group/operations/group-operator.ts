import { type ActorSystem, AskError, InvalidOptionError, type Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { patiently } from '@troupe/core/internal/network'
import { BackupError } from '@troupe/core/internal/operations'
import { GroupUnavailableError } from '../errors.ts'
import { hasWrites, isOnDisk, objectionOf, objectorOf } from '../listing.ts'
import type { HostMessages } from '../roster.ts'
import {
  type Drain,
  drainOf,
  hasEnded,
  isUsable,
  lineageOf,
  primaryOf,
  type Report,
  type View,
  type ViewMember,
} from '../view.ts'
import { checkEmpty, type Replacement, type SurveyedHost } from './agent.ts'
import { type ChunkSource, pullChunks } from './chunks.ts'

/** The end of an operation's waits. */
export interface Deadline {
  /** In ms of the system's clock. */
  readonly untilMs: number
  readonly signal: AbortSignal | undefined
}

/** A group at one moment. */
export interface GroupState {
  /** The ids of its history, and of all earlier ones. */
  readonly ids: readonly string[]
  /** See `lineageOf`. */
  readonly lineage: readonly string[]
  readonly hasWrites: boolean
  readonly isOnDisk: boolean
  /** Why it has no primary; null if it has one. */
  readonly outage: string | null
  /** Why its state is not the one that the cluster lists; null if it is. */
  readonly doubt: string | null
}

const POLL_MS = 100
/** The host on another node answers a survey within this time. */
const SURVEY_MS = 5_000
/** Longer than an election. */
const ELECTION_MS = 3_000
/** A recovery that can begin does so within this time. */
const RECOVERY_START_MS = 5_000
const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY }

/** The reachable nodes of a group at one moment, as this node sees them. */
class Survey {
  readonly hosts: readonly SurveyedHost[]
  readonly reports: readonly Report[]
  readonly view: View | null

  constructor(hosts: readonly SurveyedHost[]) {
    this.hosts = hosts
    this.reports = hosts.map(({ report }) => report)
    this.view = this.reports[0]!.view
  }

  get primary(): SurveyedHost | undefined {
    const primary = this.view?.phase === 'serving' ? primaryOf(this.view, this.reports) : undefined
    return this.hosts.find(({ report }) => report === primary)
  }

  /** The nodes that may get a replica. */
  get usable(): readonly SurveyedHost[] {
    return this.hosts.filter(({ report }) => isUsable(report, this.view))
  }

  get absent(): readonly ViewMember[] {
    return this.view?.members.filter(({ id }) => !this.reports.some((one) => one.id === id)) ?? []
  }

  get hasQuorum(): boolean {
    return this.holdsForMajority(() => true)
  }

  holdsForMajority(condition: (report: Report) => boolean): boolean {
    const voters = this.view?.members.filter(({ isVoter }) => isVoter) ?? []
    const agreeing = voters.filter(({ id }) => this.reports.some((one) => one.id === id && condition(one)))
    return 2 * agreeing.length > voters.length
  }

  hasReplicaOn(node: string): boolean {
    return this.view?.members.some((member) => member.node === node) === true
  }
}

/** Operates one group from this node. Each operation sends orders to hosts, and watches their reports until they show the result. */
export class GroupOperator {
  readonly #system: ActorSystem
  readonly #name: string
  readonly #problemOf: (reports: readonly Report[]) => string | null
  readonly #host: Ref<HostMessages>
  readonly #title: string

  /** @param host that of this node, or of another one */
  constructor(
    system: ActorSystem,
    name: string,
    host: Ref<HostMessages>,
    problemOf: (reports: readonly Report[]) => string | null,
  ) {
    this.#system = system
    this.#name = name
    this.#problemOf = problemOf
    this.#host = host
    this.#title = `replica group "${name}"`
  }

  /** The names of the nodes that are connected, have a replica, or are drained. */
  async nodes(): Promise<readonly string[]> {
    const { reports, view } = await this.#survey(0)
    return [...reports, ...(view?.members ?? []), ...(view?.drained ?? [])].map(({ node }) => node)
  }

  // Nodes

  /** Resolves when a majority of the replicas knows the drain. */
  async drain(node: string, mode: Drain['mode'] | null, deadline: Deadline): Promise<void> {
    const isKnown = ({ view }: Report): boolean => drainOf(view, node) === mode
    await this.#order(node, mode, deadline, (survey) => isKnown(survey.reports[0]!) && survey.holdsForMajority(isKnown))
  }

  /** @throws {InvalidOptionError | GroupUnavailableError} unless the other nodes can take the replica */
  async checkRemoval(node: string, force: boolean, deadline: Deadline): Promise<void> {
    const survey = await this.#afterElection(deadline)
    this.#checkNodes('remove', node, survey)
    if (!survey.hasReplicaOn(node)) return
    if (!survey.hasQuorum && !(force && survey.absent.some((member) => member.node === node))) {
      const lost = survey.absent.map((member) => member.node).join(', ')
      throw new GroupUnavailableError(
        `${node} cannot be removed, because ${this.#title} has no quorum without ${lost}; start those nodes. If they never return, ` +
          'remove each and set "force", which gives up the writes that only they have',
      )
    }
    const { copies } = survey.view!.terms
    const left = survey.usable.filter(({ report }) => report.node !== node).length
    if (left >= (force ? 1 : copies)) return
    const advice = left === 0 ? 'add a node first' : 'add a node first, lower "copies", or set "force"'
    const what = `${this.#title} needs ${copies} replicas and only ${left} of its nodes would be left`
    throw new InvalidOptionError('remove', 'node', `a node that is safe to remove, but ${what}; ${advice}`, node)
  }

  /** Call it after `checkRemoval`. */
  async remove(node: string, force: boolean, deadline: Deadline): Promise<void> {
    const survey = await this.#afterElection(deadline)
    const lost = survey.absent.filter((member) => member.node === node).map(({ id }) => id)
    if (force && !survey.hasQuorum && lost.length > 0) return this.#giveUp(node, lost, deadline)
    const mode = force ? 'forced' : 'removed'
    // A connected node stays drained until it has stopped.
    const isDone = (next: Survey): boolean =>
      !next.hasReplicaOn(node) &&
      (next.primary === undefined || next.usable.every(({ report }) => report.node !== node)) &&
      drainOf(next.view, node) !== 'drained'
    await this.#order(node, mode, deadline, isDone)
  }

  /** The group recovers once all its absent voters are given up: see bootstrap.ts. */
  async #giveUp(node: string, ids: readonly string[], deadline: Deadline): Promise<void> {
    await this.#host.ask('$giveUp', ids)
    this.#system.log.warn(`${this.#title} gives up the replica of ${node}; never start that node with its data again`)
    const waitsForOthers = ({ absent, view, reports }: Survey): boolean =>
      absent.some((member) => member.isVoter && member.node !== node && !hasEnded(member, view!, reports))
    const isDone = (next: Survey): boolean => !next.hasReplicaOn(node) || waitsForOthers(next)
    const hasBegun = (next: Survey): boolean => isDone(next) || next.view?.phase === 'recovering'
    // A node that waits to rejoin its cluster begins no recovery, and only the operator can end that wait.
    const untilMs = Math.min(deadline.untilMs, this.#system.clock.now() + RECOVERY_START_MS)
    if ((await this.#until({ ...deadline, untilMs }, hasBegun)) === null)
      throw await this.#unavailable(`has given up ${node}, but cannot recover yet`)
    if ((await this.#until(deadline, isDone)) === null)
      throw await this.#unavailable(`has not recovered without ${node}`)
  }

  /** Repeats an order until it has had its effect, because a failover may lose it. */
  async #order(
    node: string,
    mode: Drain['mode'] | null,
    deadline: Deadline,
    isDone: (survey: Survey) => boolean,
  ): Promise<void> {
    const done = await this.#until(deadline, (survey) => {
      this.#checkNodes(mode === null ? 'undrain' : 'drain', node, survey)
      if (isDone(survey)) return true
      const { primary } = survey
      if (primary !== undefined && drainOf(primary.report.view, node) !== mode)
        primary.host.tell('$drain', { node, mode })
      return false
    })
    if (done === null) throw await this.#unavailable(`has not finished the change of ${node}, which may still continue`)
  }

  #checkNodes(call: string, node: string, { reports }: Survey): void {
    // A node that has restarted may be listed twice for a moment, at one address.
    if (new Set(reports.filter((one) => one.node === node).map(({ address }) => address)).size < 2) return
    const expected = `a unique name, but several nodes of ${this.#title} have it; stop the node instead`
    throw new InvalidOptionError(call, 'node', expected, node)
  }

  // The state

  /** @throws {GroupUnavailableError} if a node does not answer */
  async state(): Promise<GroupState> {
    const first = await this.#survey(0)
    // The report of a first write may still be on its way.
    const { view, reports, primary } = first.primary === undefined ? first : await this.#survey(0, first.primary.host)
    const objector = objectorOf(reports)
    return {
      ids: view === null ? [] : [view, ...view.ancestors].map(({ history }) => history),
      lineage: view === null ? [] : lineageOf(view),
      hasWrites: hasWrites(reports),
      isOnDisk: view !== null && isOnDisk(view),
      outage: primary === undefined ? (this.#problemOf(first.reports) ?? `${this.#title} has no primary`) : null,
      doubt: objector === undefined ? null : objectionOf(objector, this.#name),
    }
  }

  /** Reads from a backup replica if it can, so that the primary keeps serving, and from this node if that has one. */
  async *backup(deadline: Deadline): AsyncGenerator<Uint8Array, void, undefined> {
    let cause: unknown
    for (let round = 0; round === 0 || this.#system.clock.now() < deadline.untilMs; round++) {
      const { hosts, view, reports } = await this.#survey(round === 0 ? 0 : POLL_MS)
      deadline.signal?.throwIfAborted()
      const objector = objectorOf(reports)
      if (objector?.obstacle === 'lost') throw new BackupError('unavailable', objectionOf(objector, this.#name))
      const holders = ['backup', 'primary'].flatMap((phase) =>
        hosts.filter(({ report }) => report.replica.phase === phase && report.view?.history === view?.history),
      )
      if (view?.phase !== 'serving' || holders.length === 0) continue
      const timeoutMs = Math.max(ELECTION_MS, deadline.untilMs - this.#system.clock.now())
      const source = await holders[round % holders.length]!.host.ask('$backup', undefined, { timeoutMs }).catch(
        (error: unknown) => {
          cause = error
          return null
        },
      )
      if (source !== null) return yield* this.#read(source)
    }
    const { message } = await this.#unavailable('cannot be backed up')
    throw new BackupError('unavailable', cause instanceof Error ? `${message} (${cause.message})` : message, cause)
  }

  async *#read(source: Ref<ChunkSource>): AsyncGenerator<Uint8Array, void, undefined> {
    try {
      yield* pullChunks(source)
    } catch (error) {
      if (!(error instanceof AskError)) throw error
      const what = `the backup of ${this.#title} is incomplete (${error.message})`
      throw new BackupError('unavailable', `${what}; create it again`, error)
    }
  }

  /**
   * Replaces the state, and resolves when the group serves the new one.
   *
   * @returns the offline nodes that still have a replica of the old state
   * @throws {BackupError | GroupUnavailableError}
   */
  async replace(order: Replacement, deadline: Deadline): Promise<readonly string[]> {
    // Only a primary knows that the group is empty. A quorum could continue the old history, so most of it must be connected.
    const mayStart = (survey: Survey): boolean =>
      survey.usable.length > 0 && survey.hasQuorum && (order.force || survey.primary !== undefined)
    const before = await this.#until(deadline, mayStart)
    if (before === null) throw await this.#unavailable('is unchanged')
    if (!order.force) checkEmpty(before.reports, this.#name)

    const startedMs = this.#system.clock.now()
    const history = await before.usable[0]!.host.ask('$replace', order, NO_TIMEOUT).catch((error: unknown) => {
      if (!(error instanceof AskError)) throw error
      const what = `the state of ${this.#title} may not have been replaced (${error.message})`
      throw new GroupUnavailableError(`${what}; repeat the call`, { cause: error })
    })
    if (typeof history !== 'string') throw new BackupError(history.reason, history.message)

    const old = before.view!
    const untilMs = deadline.untilMs + (this.#system.clock.now() - startedMs)
    const after = await this.#until({ ...deadline, untilMs }, (survey) => {
      const outdated = survey.reports.filter(({ view }) => view?.history === old.history)
      if (!order.force) checkEmpty(outdated, this.#name)
      return hasReplaced(survey, old, history)
    })
    if (after === null) throw await this.#unavailable('does not serve its new state yet')
    const isLost = after.view!.ancestors.some((one) => one.history === history && !one.isContinued)
    if (isLost && order.backup?.hasWrites === true)
      throw new GroupUnavailableError(
        `${this.#title} has lost the node with the restored state, and is empty; repeat the call`,
      )
    return old.members.map(({ node }) => node).filter((node) => !after.reports.some((one) => one.node === node))
  }

  // Waiting

  async #survey(afterMs: number, host: Ref<HostMessages> = this.#host): Promise<Survey> {
    if (nodeOf(host) === this.#system.uid) return new Survey(await host.ask('$survey', afterMs, NO_TIMEOUT))
    try {
      return new Survey(await patiently(host, SURVEY_MS, (options) => host.ask('$survey', afterMs, options)))
    } catch (cause) {
      if (!(cause instanceof AskError)) throw cause
      throw new GroupUnavailableError(`a node of ${this.#title} does not answer; repeat the call`, { cause })
    }
  }

  /** @returns null at the deadline */
  async #until({ untilMs, signal }: Deadline, isDone: (survey: Survey) => boolean): Promise<Survey | null> {
    for (let survey = await this.#survey(0); ; survey = await this.#survey(POLL_MS)) {
      signal?.throwIfAborted()
      if (isDone(survey)) return survey
      if (this.#system.clock.now() >= untilMs) return null
    }
  }

  async #afterElection({ signal }: Deadline): Promise<Survey> {
    const untilMs = this.#system.clock.now() + ELECTION_MS
    const isServing = (survey: Survey): boolean => survey.primary !== undefined && survey.hasQuorum
    return (await this.#until({ untilMs, signal }, isServing)) ?? this.#survey(0)
  }

  async #unavailable(outcome: string): Promise<GroupUnavailableError> {
    const problem = this.#problemOf((await this.#survey(0)).reports)
    return new GroupUnavailableError(`${this.#title} ${outcome}: ${problem ?? 'see its status, and raise the timeout'}`)
  }
}

/** Whether the new history or a successor serves, and most of the old voters have deleted their replicas, so that they can take no further write. */
function hasReplaced({ view, primary, reports }: Survey, old: View, history: string): boolean {
  if (primary === undefined || ![view!, ...view!.ancestors].some((one) => one.history === history)) return false
  if (reports.some(({ id }) => old.members.some((member) => member.id === id))) return false
  const voters = old.members.filter(({ isVoter }) => isVoter)
  const informed = voters.filter(({ node }) =>
    reports.some((one) => one.node === node && one.view?.history === view!.history),
  )
  return 2 * informed.length > voters.length
}
