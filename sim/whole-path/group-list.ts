/** A list of ids in a `replicaGroup` on all nodes, and the check that it is linearizable. */
import { type Ref, TroupeError } from '@troupe/core'
import { statusParts } from '@troupe/core/internal'
import { memoryRaftStorage, replayRaft, restoreRaft } from '@troupe/strategies/consensus'
import {
  type ReplicaGroup,
  type ReplicaGroupStatus,
  type ReplicaGroups,
  replicaGroup,
  replicaGroups,
} from '@troupe/strategies/replication'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import type { Violate } from './laws.ts'
import { GROUP_STRATEGIES, NODES, type Terms } from './terms.ts'

/** The state that a request has seen. The first id tells a list from one that has started empty later. */
interface Seen {
  readonly first: number | null
  readonly last: number | null
  readonly length: number
}

type Group = Ref<ReplicaGroup<number, Seen, 'end' | 'all', Seen & { readonly ids?: readonly number[] }>>

const HEAL_MS = 40_000

export const OPERATIONS = ['drain', 'undrain', 'remove', 'backup', 'backup'] as const

export class GroupList {
  readonly #terms: Terms
  readonly #violate: Violate
  readonly #groups = new Map<string, Group>()
  readonly #operators = new WeakMap<SimulatedNode, ReplicaGroups>()
  /** `minLength` follows from the requests that had ended before this one began. */
  readonly #answers: (Seen & { readonly minLength: number })[] = []
  #length = 0
  /** The nodes that have applied each id. */
  readonly #appliedOn = new Map<number, Set<string>>()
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

  constructor(terms: Terms, violate: Violate) {
    this.#terms = terms
    this.#violate = violate
  }

  async join(node: SimulatedNode): Promise<void> {
    const { name, system, disk, incarnation, mistake } = node
    const { groupStrategy, hasGroupDisks } = this.#terms
    const files = hasGroupDisks ? disk.list().catch(() => null) : []
    const options = {
      strategy: GROUP_STRATEGIES[groupStrategy](),
      zone: this.#zoneOf(name),
      ...(hasGroupDisks && { disk }),
    }
    const applied = (id: number): unknown =>
      this.#appliedOn.set(id, (this.#appliedOn.get(id) ?? new Set<string>()).add(name))
    this.#groups.set(
      name,
      replicaGroup(system, 'list', () => list(applied), options),
    )
    this.#operators.set(node, replicaGroups(system))
    const isLoss = mistake !== null || this.#lacksData.get(name)?.() === true || (await files)?.length === 0
    if (incarnation === 1 || !isLoss) return
    this.#hasLostTwo ||= [...this.#lacksData].some(([other, lacks]) => other !== name && lacks())
    const part = [...system.extension(statusParts)].find(({ kind }) => kind === 'replicas')!
    this.#lacksData.set(name, () => part.whyNotReady!(part.read()) !== null)
  }

  #zoneOf(node: string): string | undefined {
    const names: readonly string[] = NODES
    return this.#terms.groupZones[names.indexOf(node)]
  }

  logged(node: string, line: string): void {
    this.#hasRecovered ||= line.includes('has lost its quorum')
    if (/the Raft file|the replica file|is missing or empty|entries that it/.test(line)) this.#failed.add(node)
  }

  /** Appends an id, or reads the end of the list. */
  async use(node: string, id: number | null): Promise<void> {
    const group = this.#groups.get(node)!
    const minLength = this.#length + (id === null ? 0 : 1)
    const seen = await (id === null ? group.ask('query', 'end') : group.ask('write', id))
    if (id !== null && seen.last !== id)
      this.#violate('group-answers-other-write', `${id} got the result of ${seen.last}`)
    this.#answers.push({ ...seen, minLength })
    this.#length = Math.max(this.#length, seen.length)
    if (!this.#wasWhole && isWhole(await group.ask('status'))) this.#wasWhole = true
  }

  /** An operation may fail under faults, but only with an error of Troupe. @param node the one to drain or remove */
  async operate(operator: SimulatedNode, operation: (typeof OPERATIONS)[number], node: string): Promise<void> {
    const groups = this.#operators.get(operator)
    try {
      if (operation !== 'backup') await groups?.[operation](node, { timeoutMs: 3_000 })
      else if (groups !== undefined) await this.#backUp(groups)
    } catch (error) {
      if (!(error instanceof TroupeError)) this.#violate('group-operation-fails', `${operation}: ${error}`)
    }
  }

  /** A backup is judged like a query. */
  async #backUp(groups: ReplicaGroups): Promise<void> {
    const minLength = this.#length
    const storage = memoryRaftStorage()
    const machine = list(() => {})
    await restoreRaft(storage, groups.backup('list', { timeoutMs: 3_000 }), 'restored')
    await replayRaft(storage, () => machine)
    this.#answers.push({ ...machine.query('end'), minLength })
  }

  /** Judges the group after all faults. */
  async audit(cluster: SimulatedCluster): Promise<void> {
    let problem = await this.#awaitHealing(cluster)
    const mayLackQuorum = !this.#wasWhole || new Set([...this.#failed, ...this.#lacksData.keys()]).size >= 2
    if (problem !== null && mayLackQuorum && (await this.#wipeCorruptNodes(cluster))) {
      this.#hasLostTwo = true
      problem = await this.#awaitHealing(cluster)
    }
    if (problem !== null) {
      if (!(this.#hasLostTwo && /started twice/.test(problem))) this.#violate('group-never-heals', problem)
      return
    }
    for (const node of this.#groups.keys()) await this.use(node, cluster.unique())
    const { ids = [], first } = await this.#groups.values().next().value!.ask('query', 'all')
    if (new Set(ids).size < ids.length) this.#violate('entry-applied-twice', `the group has ${ids}`)
    const hasStartedAgain = this.#hasRecovered || this.#answers.some((seen) => (seen.first ?? first) !== first)
    if (this.#hasLostTwo && hasStartedAgain) return
    if (this.#terms.groupStrategy === 'asynchronous') return this.#auditReplicated(ids)
    // The final list is the only possible order of the writes, so no search is needed.
    const wrong = this.#answers.find(
      ({ last, length, minLength }) => length < minLength || (ids[length - 1] ?? null) !== last,
    )
    if (wrong !== undefined) this.#violate('group-not-linearizable', `${JSON.stringify(wrong)}, but the list is ${ids}`)
  }

  /** A group without a quorum deletes no corrupt files. It asks an operator to. @returns whether a node has asked */
  async #wipeCorruptNodes({ world }: SimulatedCluster): Promise<boolean> {
    let hasAsked = false
    for (const name of this.#failed) {
      const { problem, whyNotReady } = await this.#groups.get(name)!.ask('status')
      if (!`${problem} ${whyNotReady}`.includes('delete the files')) continue
      hasAsked = true
      world.wipe(name)
      await world.boot(name)
    }
    return hasAsked
  }

  /** An asynchronous group may lose only the writes that had not reached its backups. */
  #auditReplicated(ids: readonly number[]): void {
    const lost = [...this.#appliedOn].find(([id, nodes]) => nodes.size >= 3 && !ids.includes(id))
    if (lost !== undefined) this.#violate('group-loses-replicated-write', `${[...lost[1]]} had ${lost[0]}`)
  }

  /** @returns null once each node sees three current replicas, in as many zones as possible; otherwise what they see */
  async #awaitHealing(cluster: SimulatedCluster): Promise<string | null> {
    for (const untilMs = cluster.nowMs + HEAL_MS; ; await cluster.sleep(500)) {
      const all = await Promise.all([...this.#groups.values()].map((group) => group.ask('status')))
      const [operator] = cluster.nodes.values()
      const drained = new Set(all.flatMap((status) => status.drained ?? []))
      for (const node of drained) await this.operate(operator!, 'undrain', node)
      if (drained.size === 0 && all.every((status) => isWhole(status) && this.#isSpread(status))) return null
      if (cluster.nowMs >= untilMs)
        return JSON.stringify([all[0]!.replicas, ...new Set(all.map(({ problem }) => problem))])
    }
  }

  /** A node with corrupt files may take no replica. */
  #isSpread({ replicas }: ReplicaGroupStatus): boolean {
    const zonesOf = (nodes: readonly string[]): number => new Set(nodes.map((node) => this.#zoneOf(node))).size
    return zonesOf(replicas.map(({ node }) => node)) >= zonesOf(NODES.filter((node) => !this.#failed.has(node)))
  }
}

function isWhole({ problem, replicas }: ReplicaGroupStatus): boolean {
  return problem === null && replicas.filter(({ state }) => state === 'current').length === 3
}

function list(applied: (id: number) => void) {
  let ids: number[] = []
  const seen = (): Seen => ({ first: ids[0] ?? null, last: ids.at(-1) ?? null, length: ids.length })
  return {
    apply(id: number): Seen {
      ids.push(id)
      applied(id)
      return seen()
    },
    query: (part: 'end' | 'all'): Seen & { readonly ids?: readonly number[] } =>
      part === 'end' ? seen() : { ...seen(), ids },
    snapshot: (): unknown => [...ids],
    restore(snapshot: unknown): void {
      ids = snapshot as number[]
    },
  }
}
