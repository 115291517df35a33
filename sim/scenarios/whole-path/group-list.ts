/** A list of ids in a `replicaGroup` on all nodes: its requests, its operations and its audit. */
import { type Clock, TroupeError } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { memoryRaftStorage, replayRaft, restoreRaft } from '@troupe/strategies/consensus'
import { type ReplicaGroupStatus, type ReplicaGroups, replicaGroups } from '@troupe/strategies/replication'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import type { Violate } from './laws.ts'
import { ListAnswers } from './list-answers.ts'
import {
  hasAlarm,
  joinList,
  type ListCode,
  type ListRef,
  MAX_ALARM_MS,
  plainRunOf,
  releaseOf,
  replayerOf,
  type Seen,
} from './list-code.ts'
import { GROUP_STRATEGIES, NODES, type Terms } from './terms.ts'

/** The latest process of a node. */
interface Member extends ListRef {
  readonly code: ListCode
  readonly isReady: () => boolean
  /** The status as this process sees it now. */
  readonly view: () => ReplicaGroupStatus
  /** The runs that its present replica has applied. */
  readonly applied: Set<string>
  /** The last value that its subscriber has got; null before the first one, and after a gap. */
  published: Seen | null
}

/** Names one run of a write. A deposed primary may run it too, at another time, and that run is undone. */
const runOf = (id: number, wallMs: number): string => `${id} ${wallMs}`

const HEAL_MS = 40_000

export const OPERATIONS = ['drain', 'undrain', 'remove', 'backup', 'backup'] as const

export class GroupList {
  /** Replaces parts of the code of each process with a planted bug. */
  plant: (code: ListCode, node: SimulatedNode) => Partial<ListCode> = () => ({})
  /** This node sends a query in the place of each write. */
  readOnlyNode: string | null = null
  /** The nodes of the replicas, as the latest primary has seen them. */
  primary: string | null = null
  backups: readonly string[] = []
  readonly #terms: Terms
  readonly #violate: Violate
  readonly #groups = new Map<string, Member>()
  readonly #operators = new WeakMap<SimulatedNode, ReplicaGroups>()
  readonly #answers: ListAnswers
  /** The ids, by their acknowledged runs. */
  readonly #acknowledged = new Map<string, number>()
  /** The nodes that have applied each run. */
  readonly #appliedOn = new Map<string, { readonly id: number; readonly nodes: Set<string> }>()
  /** By node: whether its process has started without its earlier data, and is not ready yet. */
  readonly #lacksData = new Map<string, () => boolean>()
  /** Whether two nodes have lacked their data at the same time. No strategy promises anything then. */
  #hasLostTwo = false
  /** Until the group has had three replicas, the loss of one costs its quorum. */
  #wasWhole = false
  /** Whether a node has logged that the group continues after the loss of its quorum. */
  #hasRecovered = false
  /** The nodes that have logged that their replica is corrupt or has diverged. */
  readonly #failed = new Set<string>()

  constructor(terms: Terms, clock: Clock, violate: Violate) {
    this.#terms = terms
    this.#violate = violate
    this.#answers = new ListAnswers(clock, violate)
  }

  async join(node: SimulatedNode): Promise<void> {
    const { name, system, disk, incarnation, mistake } = node
    const files = this.#terms.hasGroupDisks ? disk.list().catch(() => null) : []
    const applied = new Set<string>()
    const code = this.#codeOn(node, applied)
    const list = joinList(system, code)
    const part = [...system.extension(statusParts)].find(({ kind }) => kind === 'replicas')!
    const isReady = (): boolean => part.whyNotReady!(part.read()) === null
    const member = { ...list, code, isReady, view: () => part.read() as ReplicaGroupStatus, applied, published: null }
    this.#groups.set(name, member)
    list.watch?.((seen) => this.#published(member, seen))
    this.#operators.set(node, replicaGroups(system))
    const isLoss = mistake !== null || this.#lacksData.get(name)?.() === true || (await files)?.length === 0
    if (incarnation === 1 || !isLoss) return
    this.#hasLostTwo ||= [...this.#lacksData].some(([other, lacks]) => other !== name && lacks())
    this.#lacksData.set(name, () => !isReady())
  }

  /** A published value is judged like an answer. It follows the one before, unless a gap was reported. */
  #published(member: Member, seen: Seen | null): void {
    const before = member.published
    member.published = seen
    if (seen === null) return
    this.#answers.add(member, seen, {})
    if (before !== null && seen.length !== before.length + 1)
      this.#violate('group-output-skips', `value ${seen.length} has followed value ${before.length}`)
  }

  isReady(node: string): boolean {
    return this.#groups.get(node)?.isReady() === true
  }

  statusOn(node: string): ReplicaGroupStatus {
    return this.#groups.get(node)!.view()
  }

  get hasCorruptNodes(): boolean {
    return this.#failed.size > 0
  }

  /** Follows the placement of the replicas. @param running the nodes that are up */
  observe(running: Iterable<string>): void {
    for (const name of running) {
      const member = this.#groups.get(name)
      if (member === undefined) continue
      const { primary, replicas } = member.view()
      const holders = replicas.map(({ node }) => node)
      if (primary !== null && !holders.includes(name)) member.applied.clear()
      if (primary !== name) continue
      this.primary = name
      // The status shows the id of a replica whose node it does not know.
      this.backups = NODES.filter((node) => node !== name && holders.includes(node))
    }
  }

  /** A write that no law of the list judges. */
  write(node: string, id: number): Promise<Seen> {
    return this.#groups.get(node)!.ref.ask('write', id)
  }

  #codeOn(node: SimulatedNode, applied: Set<string>): ListCode {
    const { name, disk } = node
    const { groupCode, groupStrategy, hasGroupDisks, backupReaders, isLarge } = this.#terms
    const release = releaseOf(this.#terms, node.version)
    const code: ListCode = {
      ...release,
      kind: groupCode,
      isLarge,
      options: {
        strategy: GROUP_STRATEGIES[groupStrategy](),
        zone: this.#zoneOf(name),
        ...(hasGroupDisks && { disk }),
        ...(backupReaders.includes(name) && { reads: 'any' }),
      },
      onApply: ({ id, wallMs }, version) => {
        applied.add(runOf(id, wallMs))
        this.#appliedOn.getOrInsert(runOf(id, wallMs), { id, nodes: new Set() }).nodes.add(name)
        if (version > (release.versions.version ?? 1))
          this.#violate('group-runs-older-code', `${name} has applied ${id} under version ${version}`)
      },
    }
    return { ...code, ...this.plant(code, node) }
  }

  #zoneOf(node: string): string | undefined {
    const names: readonly string[] = NODES
    return this.#terms.groupZones[names.indexOf(node)]
  }

  logged(node: string, line: string): void {
    if (line.includes('a failover may change acknowledged writes')) this.#violate('group-replicas-differ', line)
    this.#hasRecovered ||= line.includes('has lost its quorum')
    if (/the Raft file|the replica file|is missing or empty|entries that it/.test(line)) this.#failed.add(node)
  }

  /** Appends an id, or reads the end of the list. Some ids are followed by a write and a query that do not wait for them. */
  async use(node: string, wanted: number | null): Promise<void> {
    const member = this.#groups.get(node)!
    const id = node === this.readOnlyNode ? null : wanted
    const ids = id !== null && id % 3 === 0 ? [id, -id, null] : [id]
    if (id !== null && id % 4 === 0) void this.#checkFailure(member.fail?.(id + 1))
    if (id !== null && id % 5 === 0) void this.#repeat(member, id + 0.5)
    const requests = ids.map((each) => this.#request(node, each))
    void this.#checkOrder(node, ids, requests)
    await requests[0]
    // A query right after an answer finds the backups at their most outdated.
    if (id !== null && id % 3 === 1) await this.#request(node, null)
    if (!this.#wasWhole && isWhole(await member.status())) this.#wasWhole = true
  }

  async #request(node: string, id: number | null): Promise<Seen> {
    const { ref } = this.#groups.get(node)!
    const mayAskBackup = id === null && this.#terms.backupReaders.includes(node)
    const floors = mayAskBackup ? this.#answers.recent(ref) : this.#answers.linearizable(id === null ? 0 : 1)
    const seen = await (id === null ? ref.ask('query', 'end') : ref.ask('write', id))
    if (id !== null && seen.last !== id)
      this.#violate('group-answers-other-write', `${id} got the result of ${seen.last}`)
    if (id !== null) this.#acknowledged.set(runOf(id, seen.lastMs), id)
    this.#answers.add(ref, seen, floors)
    return seen
  }

  /** Sends one write three times with a request id. The list must have it at most once. */
  async #repeat({ ref, writeOnce }: Member, id: number): Promise<void> {
    if (writeOnce === undefined) return
    const write = async (): Promise<void> => this.#answers.add(ref, await writeOnce(id), {})
    await Promise.allSettled([write(), write()])
    await Promise.allSettled([write()])
  }

  /** A write that throws must fail, with its own error or with that of a fault. */
  async #checkFailure(write: Promise<void> | undefined): Promise<void> {
    if (write === undefined) return
    const [{ status }] = await Promise.allSettled([write])
    if (status === 'fulfilled') this.#violate('group-answers-other-write', 'a write that throws was acknowledged')
  }

  /** Each request sees the acknowledged writes that its ref has sent before it. */
  async #checkOrder(node: string, ids: readonly (number | null)[], requests: readonly Promise<Seen>[]): Promise<void> {
    const { ref } = this.#groups.get(node)!
    let length = 0
    for (const [i, outcome] of (await Promise.allSettled(requests)).entries()) {
      if (outcome.status === 'rejected') continue
      if (length > 0) this.#answers.add(ref, outcome.value, { 'group-reorders': length + (ids[i] === null ? 0 : 1) })
      length = outcome.value.length
    }
  }

  /** An operation may fail under faults, but only with an error of Troupe. @param node the one to drain or remove */
  async operate(operator: SimulatedNode, operation: (typeof OPERATIONS)[number], node: string): Promise<void> {
    const groups = this.#operators.get(operator)
    try {
      if (operation !== 'backup') await groups?.[operation](node, { timeoutMs: 3_000 })
      else if (groups !== undefined) await this.#backUp(groups, operator)
    } catch (error) {
      if (!(error instanceof TroupeError)) this.#violate('group-operation-fails', `${operation}: ${error}`)
    }
  }

  /** A backup is judged like a query. */
  async #backUp(groups: ReplicaGroups, { system }: SimulatedNode): Promise<void> {
    const floors = this.#answers.linearizable(0)
    const storage = memoryRaftStorage()
    const { machine, end } = replayerOf(this.#terms, system)
    await restoreRaft(storage, groups.backup('list', { timeoutMs: 3_000 }), 'restored')
    await replayRaft(storage, machine)
    this.#answers.add(groups, end(), floors)
  }

  /** Judges the group after all faults. @returns whether it has healed */
  async audit(cluster: SimulatedCluster): Promise<boolean> {
    let problem = await this.#awaitHealing(cluster)
    const mayLackQuorum = !this.#wasWhole || new Set([...this.#failed, ...this.#lacksData.keys()]).size >= 2
    if (problem !== null && mayLackQuorum && (await this.#wipeCorruptNodes(cluster))) {
      this.#hasLostTwo = true
      problem = await this.#awaitHealing(cluster)
    }
    if (problem !== null) {
      if (!(this.#hasLostTwo && /started twice/.test(problem))) this.#violate('group-never-heals', problem)
      return false
    }
    for (const node of this.#groups.keys()) await this.use(node, cluster.unique())
    // The ref of the last write sees that, whichever replica answers.
    const { ref } = [...this.#groups.values()].at(-1)!
    const isActor = this.#terms.groupCode === 'actor'
    if (isActor) await cluster.sleep(2 * MAX_ALARM_MS)
    const { entries = [], first, values, rung = [] } = await ref.ask('query', 'all')
    const ids = entries.map(({ id }) => id)
    const plain = plainRunOf(isActor ? entries : [])
    if (isActor) this.#auditEffects(ids, rung)
    if (new Set(ids).size < ids.length) this.#violate('entry-applied-twice', `the group has ${ids}`)
    if (entries.some(({ wallMs }, i) => wallMs < (entries[i - 1]?.wallMs ?? 0)))
      this.#violate('group-time-goes-back', `the writes got the times ${entries.map(({ wallMs }) => wallMs)}`)
    if (values !== undefined && values !== plain.values)
      this.#violate('group-state-differs', `a plain object has other values after the writes ${ids}`)
    const hasStartedAgain = this.#hasLostTwo && (this.#hasRecovered || this.#answers.sawOtherList(first))
    const isAsynchronous = this.#terms.groupStrategy === 'asynchronous'
    if (hasStartedAgain) {
      if (!isAsynchronous) this.#auditSurvivors(ids)
    } else if (isAsynchronous) this.#auditReplicated(ids)
    else this.#answers.audit(entries, plain.answers)
    return true
  }

  /** Each alarm has fired once and not early, and each subscriber has got the last value. */
  #auditEffects(ids: readonly number[], rung: NonNullable<Seen['rung']>): void {
    const [due, fired] = [ids.filter(hasAlarm), rung.map(([id]) => id)]
    if (`${due.sort()}` !== `${fired.sort()}` || rung.some(([, lateMs]) => lateMs < 0))
      this.#violate('group-alarm-misfires', `the alarms of ${due} were due, and these have fired: ${rung.join(' ')}`)
    for (const [name, { published }] of this.#groups)
      if (published?.length !== ids.length)
        this.#violate('group-output-skips', `${name} has got value ${published?.length} of ${ids.length}`)
  }

  /** Even after the loss of a majority, an acknowledged write is lost only with all replicas that had it (R7). */
  #auditSurvivors(ids: readonly number[]): void {
    for (const [name, { applied }] of this.#groups) {
      const erased = [...this.#acknowledged].flatMap(([run, id]) => (applied.has(run) && !ids.includes(id) ? id : []))
      if (erased.length === 0 || this.#failed.has(name)) continue
      this.#violate('replica-with-data-outvoted', `${name} still runs, and lost the acknowledged writes ${erased}`)
    }
  }

  /** A group without a quorum deletes no corrupt files. It asks an operator to. @returns whether a node has asked */
  async #wipeCorruptNodes({ world }: SimulatedCluster): Promise<boolean> {
    let hasAsked = false
    for (const name of this.#failed) {
      const { problem, whyNotReady } = await this.#groups.get(name)!.status()
      if (!`${problem} ${whyNotReady}`.includes('delete the files')) continue
      hasAsked = true
      world.wipe(name)
      await world.boot(name)
    }
    return hasAsked
  }

  /** An asynchronous group may lose only the writes that had not reached its backups. */
  #auditReplicated(ids: readonly number[]): void {
    const lost = this.#appliedOn.values().find(({ id, nodes }) => nodes.size >= 3 && !ids.includes(id))
    if (lost !== undefined) this.#violate('group-loses-replicated-write', `${[...lost.nodes]} had ${lost.id}`)
  }

  /** @returns null once each node sees three current replicas, in as many zones as possible, at the right version; otherwise what they see */
  async #awaitHealing(cluster: SimulatedCluster): Promise<string | null> {
    for (const untilMs = cluster.nowMs + HEAL_MS; ; await cluster.sleep(500)) {
      const all = await Promise.all([...this.#groups.values()].map((group) => group.status()))
      const [operator] = cluster.nodes.values()
      const drained = new Set(all.flatMap((status) => status.drained ?? []))
      for (const node of drained) await this.operate(operator!, 'undrain', node)
      const isHealed = drained.size === 0 && all.every((status) => isWhole(status) && this.#isSpread(status))
      const wrongVersion = isHealed ? await this.#wrongVersion() : null
      if (isHealed && wrongVersion === null) return null
      await this.#updateRefusedNode(cluster, all)
      if (cluster.nowMs >= untilMs)
        return wrongVersion ?? JSON.stringify([all[0]!.replicas, ...new Set(all.map(({ problem }) => problem))])
    }
  }

  /** A healed group has the version of its oldest code. */
  async #wrongVersion(): Promise<string | null> {
    const members = [...this.#groups.values()]
    const expected = Math.min(...members.map(({ code }) => code.versions.version ?? 1))
    const { version } = await members[0]!.ref.ask('query', 'end')
    return version === expected ? null : `the group has version ${version}, and its oldest code ${expected}`
  }

  /** An operator updates a node that the group refuses, unless enough nodes with newer code can downgrade the state for it. */
  async #updateRefusedNode({ world }: SimulatedCluster, all: readonly ReplicaGroupStatus[]): Promise<void> {
    const index = all.findIndex(({ problem }) => /this node('s code has| runs) version/.test(problem ?? ''))
    if (index < 0) return
    const canDowngrade = (node: string): boolean =>
      this.#groups.get(node)?.code.versions.downgrade !== undefined && this.isReady(node)
    const { replicas } = all[index]!
    const hasMajority = replicas.filter(({ node }) => canDowngrade(node)).length > replicas.length / 2
    const lacksBackups = this.#terms.groupStrategy === 'custom' && NODES.filter(canDowngrade).length < 3
    if (hasMajority && !lacksBackups) return
    const name = [...this.#groups.keys()][index]!
    await world.stop(name)
    await world.boot(name, '2')
  }

  /** A node with corrupt files may take no replica. */
  #isSpread({ replicas }: ReplicaGroupStatus): boolean {
    const zonesOf = (nodes: readonly string[]): number => new Set(nodes.map((node) => this.#zoneOf(node))).size
    return zonesOf(replicas.map(({ node }) => node)) >= zonesOf(NODES.filter((node) => !this.#failed.has(node)))
  }
}

export function isWhole({ problem, replicas }: ReplicaGroupStatus): boolean {
  return problem === null && replicas.filter(({ state }) => state === 'current').length === 3
}
