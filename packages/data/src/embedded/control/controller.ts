import type { ActorSystem, Logger } from '@troupe/core'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { type Named, titleOf } from '../../rows/errors.ts'
import type { RowStore } from '../../rows/table.ts'
import type { BusyNode } from '../../shards/offload.ts'
import {
  type Group,
  groupName,
  groupsOf,
  isMoving,
  type MapResult,
  nodesOf,
  type Replica,
  restingOf,
  type Shard,
  type ShardMap,
} from '../../shards/shard-map.ts'
import type { SlowMove } from '../../shards/status.ts'
import { isGettingShards, lacksShards } from '../placement/first-shards.ts'
import type { Move } from '../placement/move.ts'
import { movesWork, PLAN } from '../placement/rules/plan.ts'
import { type PlanOptions, placed, replicas } from '../placement/rules/replicas.ts'
import { whyOtherCount } from '../placement/rules/size.ts'
import { type LedShard, pinnedShards, type ShardLoad, type SizeLimits, type Snapshot } from '../placement/snapshot.ts'
import { SpreadNeed, type TypeLoad } from '../placement/spread-need.ts'
import { withLocations } from '../placement/topology.ts'
import type { Replication } from '../replication/replication.ts'
import { Absences, presentHosts } from './absences.ts'
import { Checksums } from './checksums.ts'
import { type ClusterView, CONTROL, type ControlClient, changeMap } from './control-group.ts'
import { drainShards, runsJobs } from './drains.ts'
import { Executor } from './execute.ts'
import { type HostView, successorsOf } from './hosts.ts'
import { type Holder, type LeaderOptions, LeaderPlacement } from './leader-placement.ts'
import { withDeparted, withNames, withReplicaCount } from './map-notes.ts'
import { Moves } from './moves.ts'
import type { Reserve, Usage, UsageRequest } from './node-usage.ts'
import { ReleaseRaise } from './release-raise.ts'
import { awaitsOwnNode } from './stand-ins.ts'
import { Steps } from './steps.ts'
import { WorkBalance } from './work-balance.ts'

export interface ControllerOptions extends Named, LeaderOptions, SizeLimits {
  readonly replicate: Replication
  /** Whether the program of this node does not open the keyspace. */
  readonly isKept: boolean
  /** Null if the rows are in memory. */
  readonly rows: RowStore | null
  /** How long a node with a disk may be offline before its replicas are rebuilt on other nodes. */
  readonly replaceAfterMs: number
  /** The number of first replicas of the keyspaces that this node has joined earlier. Those of this one go to the next nodes. */
  readonly earlierReplicas: number
}

/** The answer of one node to the controller's poll. */
export interface Measurement {
  readonly node: string
  /** The shards that it leads. */
  readonly loads: readonly ShardLoad[]
  /** Null for a node that holds no replicas. */
  readonly usage: Usage | null
}

/** The controller's requests to all nodes, including its own. */
export interface Nodes {
  /** Omits the nodes that do not answer. */
  readonly measure: (request: UsageRequest) => Promise<readonly Measurement[]>
  readonly reserve: Reserve
}

/**
 * Measures the nodes, asks the rules of `placement/rules/plan.ts` for moves, and executes them. It reconfigures each group until it
 * matches the map. It runs on the leader of the control group. A deposed leader that still acts does no harm: a map is replaced only if its
 * epoch matches, and groups change their members one step at a time.
 */
export class Controller {
  readonly checksums: Checksums
  readonly release: ReleaseRaise
  readonly #system: ActorSystem
  readonly #options: ControllerOptions
  readonly #absences: Absences
  readonly #leaders: LeaderPlacement
  readonly #need = new SpreadNeed()
  readonly #work: WorkBalance
  readonly #moves: Moves
  readonly #executor: Executor
  readonly #steps: Steps
  /** The replicas that each group last confirmed to this node, by group number. They may have changed since. */
  readonly #settled = new Map<number, string>()
  /** The shards and their leaders; null until this node has measured them as the controller. */
  #loads: readonly LedShard[] | null = null
  /** Whether a replica or work should move to an emptier node. */
  #isUneven = false
  #hasWarnedOfCount = false

  constructor(system: ActorSystem, options: ControllerOptions, log: Logger) {
    this.#system = system
    this.#options = options
    this.#absences = new Absences(system, options.replaceAfterMs)
    this.#leaders = new LeaderPlacement(system, options)
    this.#work = new WorkBalance(system.clock)
    this.checksums = new Checksums(system, options, log)
    this.release = new ReleaseRaise(system, options.name)
    this.#moves = new Moves(options, log)
    this.#steps = new Steps(system, options)
    this.#executor = new Executor(system, options, log, (source, error) => {
      this.#moves.failed(source, error)
      logRetry(system, error, { what: `cannot split or merge a shard of ${titleOf(options)}` })
    })
  }

  /**
   * Takes the next step of replica placement. Call it repeatedly.
   *
   * @param mayBootstrap whether a map without shards may get its first shards
   */
  place({ map, hosts, control }: ClusterView, mayBootstrap: boolean): void {
    this.#moves.observe(control === null ? null : map, hosts, this.#system.clock.now())
    this.#absences.observe(map, hosts)
    if (control === null) return void this.#steps.skip('place replicas')
    this.#steps.run('place replicas', () => {
      this.#leaders.observe(map, hosts[0]!.node, holdersOf(hosts))
      return this.#place(control, map, hosts, mayBootstrap)
    })
  }

  /**
   * Takes the next step of splits, merges and the placement of leaders. Call it every second on every node.
   *
   * @param leaderOf see `takeovers`
   */
  balance({ map, hosts, control }: ClusterView, leaderOf: (shard: number) => string | null, nodes: Nodes): void {
    this.#leaders.observe(map, hosts[0]!.node, holdersOf(hosts))
    this.#steps.watch('take over leadership', () => this.#executor.lead(map, this.#leaders.takeovers(map, leaderOf)))
    if (control !== null && !this.#awaitsTakeover(map, hosts))
      return void this.#steps.run('balance shards', () => this.#balance(control, map, hosts, nodes))
    this.#steps.skip('balance shards')
    this.#isUneven = false
    this.#loads = null
  }

  /** A stand-in does not know the sizes and modes that the program asks for. */
  #awaitsTakeover({ control }: ShardMap, hosts: readonly HostView[]): boolean {
    const mayLead = ({ node, isAvailable }: HostView): boolean =>
      isAvailable && control.copies.some((one) => one.node === node)
    return this.#options.isKept && hosts.some((host) => !host.isKept && mayLead(host))
  }

  async #balance(control: ControlClient, map: ShardMap, hosts: readonly HostView[], nodes: Nodes): Promise<void> {
    const leaders = this.#leaders
    const answers = await nodes.measure({ withCuts: leaders.needsSpread, withWeight: hosts.length > map.terms.copies })
    const loads = answers.flatMap(ledShardsOf)
    const peers = new Set(this.#withoutStandIns(hosts).map(({ node }) => node))
    const usages = new Map(
      answers.flatMap(({ node, usage }) => (usage === null || !peers.has(node) ? [] : [[node, usage] as const])),
    )
    const typeLoads = typeLoadsOf(this.#work.observe(usages), usages, loads, hosts)
    const { mode, needsSpread } = leaders
    this.#loads = loads
    this.#isUneven = false
    const maySpread = !needsSpread && this.#options.leaders !== 'together'
    if (maySpread && this.#need.observe(typeLoads, this.#system.clock.now()))
      return changeMap(control, (latest) => (latest.isSpread === true ? latest : { ...latest, isSpread: true }))
    const needsMoreShards = this.#needsMoreShards(map, hosts)
    const measured = { map, loads, needsMoreShards, own: hosts[0]!.node, leaders: mode }
    const snapshotNow = (): Snapshot => this.#snapshot(measured, usages, needsSpread)
    await this.#runPlan(control, snapshotNow, nodes.reserve)
  }

  /** @param snapshotNow is called again after each move, which may take long */
  async #runPlan(control: ControlClient, snapshotNow: () => Snapshot, reserve: Reserve): Promise<void> {
    let snapshot = snapshotNow()
    this.#warnOfCount(snapshot)
    this.#executor.resume(control, snapshot)
    if (movesWork(snapshot)) {
      this.#work.advance(snapshot, this.#executor.isDraining)
      snapshot = snapshotNow()
    }
    for (const { rules, isDue } of PLAN) {
      if (!isDue(snapshot)) continue
      const granted: Move[] = []
      for (const rule of rules) {
        const moves = rule(snapshot)
        if (moves.length === 0) continue
        this.#isUneven ||= moves.some(({ kind }) => kind === 'replica')
        granted.push(...(await this.#executor.reserve(moves, reserve)))
        if (snapshot.leaders === 'by-load')
          this.#work.open(granted.filter((move) => move.kind === 'lead' || move.kind === 'span'))
        snapshot = snapshotNow()
      }
      if (granted.length === 0) continue
      await this.#executor.start(control, snapshot, granted)
      snapshot = snapshotNow()
    }
    this.#isUneven ||= movesWork(snapshot) && this.#work.isMoving
  }

  #snapshot(
    measured: Pick<Snapshot, 'map' | 'loads' | 'needsMoreShards' | 'own' | 'leaders'>,
    usages: ReadonlyMap<string, Usage>,
    needsSpread: boolean,
  ): Snapshot {
    const targets = this.#leaders.targets(measured.map)
    const weights = new Map<string, number>()
    for (const [node, { weight }] of usages) if (weight !== null && targets.includes(node)) weights.set(node, weight)
    return {
      limits: this.#options,
      indivisible: this.#executor.indivisible,
      isFinishing: internalsOf(this.#system).stopPhases.isFinishing,
      targets,
      work: needsSpread ? this.#work.loads : null,
      weights,
      keepsLeaders: needsSpread || this.#pinned(measured.map).size > 0,
      ...measured,
    }
  }

  #warnOfCount(snapshot: Snapshot): void {
    const why = this.#hasWarnedOfCount ? null : whyOtherCount(snapshot)
    if (why === null) return
    this.#hasWarnedOfCount = true
    const count = `${snapshot.map.shards.length} shards although "shards" is ${this.#options.shards}`
    this.#system.log.warn(`${titleOf(this.#options)} has ${count}: ${why}`)
  }

  /** Stand-ins take no work, however idle they are. */
  #withoutStandIns(hosts: readonly HostView[]): readonly HostView[] {
    return this.#options.isKept ? hosts : hosts.filter(({ isKept }) => !isKept)
  }

  #needsMoreShards(map: ShardMap, hosts: readonly HostView[]): boolean {
    if (this.#options.replicate.hasFixedShards === true || !lacksShards(map, this.#options)) return false
    return isGettingShards(map, this.#options) || this.#leavesNodesUnused(map, this.#withoutStandIns(hosts))
  }

  /** Whether a node is offline or recovering, so that replicas or leaders will have to move after a delay. */
  get isBusy(): boolean {
    if (this.#isUneven || this.#steps.isFailing) return true
    const isWaiting = this.#leaders.isWaiting || this.#executor.isDraining
    // A single node counts as recovering after its start, but has no leaders to move.
    return this.hasAbsentNodes || (isWaiting && this.#system.members.length > 1)
  }

  /** Whether a node of the map is offline. */
  get hasAbsentNodes(): boolean {
    return !this.#absences.isEmpty
  }

  /** Describes a step that keeps failing; null if there is none. */
  get problem(): string | null {
    return this.#steps.problem
  }

  get slowMoves(): readonly SlowMove[] {
    return this.#moves.slow(this.#system.clock.now())
  }

  #planOptions(map: ShardMap, hosts: readonly HostView[]): PlanOptions {
    const present = presentHosts(map, hosts)
      // Unlike ids, uids are the same in all keyspaces.
      .sort((a, b) => (a.uid < b.uid ? -1 : 1))
      .map(({ node }) => node)
    const hasDisks = hosts.some(({ hasDisk }) => hasDisk)
    const successors = successorsOf(
      map,
      hosts.filter(({ isConnected }) => isConnected),
    )
    const lost = this.#absences.lost(map, hosts, awaitsOwnNode(map, hosts))
    const mayReturn = new Set(lost.filter((node) => hasDisks && !successors.has(node) && !map.draining.includes(node)))
    const needsMajority = this.#options.replicate.neededCopies === undefined
    const { copies } = map.terms
    const order = present.length > copies ? rotated(present, this.#options.earlierReplicas) : present.toSorted()
    const pinned = this.#pinned(map)
    const mayImprove = this.#loads !== null || !runsJobs(this.#system, this.#options.name)
    const spared = new Map(hosts.flatMap(({ node, spared }) => (spared === undefined ? [] : [[node, spared] as const])))
    return {
      copies,
      present,
      spared,
      order,
      pinned,
      mayImprove,
      lost: new Set(lost),
      successors,
      mayReturn,
      needsMajority,
    }
  }

  /** See `PlanOptions`. The move of a replica cannot be given up if a long job starts, so a type with jobs moves followers if it has any. */
  #pinned(map: ShardMap): ReadonlyMap<number, string> {
    const loads = new Map(this.#loads?.map((load) => [load.shard, load]))
    const keepsLeaders =
      this.#leaders.mode === 'by-load' || (map.terms.copies > 1 && runsJobs(this.#system, this.#options.name))
    const staying = map.shards.filter(({ number }) => keepsLeaders || loads.get(number)?.isPinned === true)
    // A new shard has not reported its leader yet.
    return new Map(staying.map(({ number, copies }) => [number, loads.get(number)?.leader ?? copies[0]!.node]))
  }

  async #place(client: ControlClient, map: ShardMap, hosts: readonly HostView[], mayBootstrap: boolean): Promise<void> {
    const options = this.#planOptions(map, hosts)
    const located = withLocations(map, hosts)
    const moves = mayBootstrap ? [] : replicas(located, options)
    const planned = mayBootstrap
      ? this.#leaders.withFirstLeaders(this.#withShards(located, hosts, options))
      : placed(located, options, moves)
    const awaited = [...nodesOf(planned)].filter((node) => !options.lost.has(node))
    const named = withNames(withDeparted(withReplicaCount(planned, hosts, awaited), hosts, options), hosts)
    const next = this.release.step(named, hosts, mayBootstrap)
    if (next !== map) {
      if (await replace(client, map, next)) this.#executor.log(moves, next)
      return
    }
    const settled = await Promise.all(groupsOf(map).map((group) => this.#settle(map, group, options)))
    const done = new Set(groupsOf(map).filter((_, i) => settled[i]))
    const cleared = <G extends Group>(group: G): G => (done.has(group) ? reconfigured(group, options.present) : group)
    const shards = map.shards.map(cleared)
    const control = cleared(map.control)
    if (control !== map.control || shards.some((shard, i) => shard !== map.shards[i]))
      await replace(client, map, { ...map, control, shards })
  }

  /** Whether one shard would leave nodes unused: there are more nodes than replicas, or the leaders have to be spread. */
  #leavesNodesUnused({ draining, terms }: ShardMap, hosts: readonly HostView[]): boolean {
    const nodes = new Set(
      hosts.filter((host) => host.isAvailable && !draining.includes(host.node)).map(({ node }) => node),
    )
    return nodes.size > terms.copies || (nodes.size > 1 && ['even', 'by-load'].includes(this.#leaders.mode))
  }

  /** The first shards, spread over the live nodes. */
  #withShards(map: ShardMap, hosts: readonly HostView[], options: PlanOptions): ShardMap {
    const { partition, shards: count, startsWithOneShard, rows } = this.#options
    // A split copies rows. If they are in memory, the copies of a type that grows fast can overflow the heap.
    const hasOneShard = startsWithOneShard && rows !== null && !this.#leavesNodesUnused(map, hosts)
    const starts = partition.starts(hasOneShard ? 1 : count)
    const shards = starts.map((from, i): Shard => {
      const first = { from, to: starts[i + 1] ?? null }
      return { number: map.lastNumber + 1 + i, founders: [], copies: [], first }
    })
    const ranges = shards.map(({ first, number }) => ({ from: first!.from, shard: number }))
    const full = placed({ ...map, shards, ranges, lastNumber: map.lastNumber + shards.length }, options)
    // Keyspaces on the same nodes take turns with their first leaders.
    const nodes = options.present.length
    const laps = nodes > options.copies ? Math.floor(this.#options.earlierReplicas / nodes) : 0
    const founded = (shard: Shard): Shard => {
      const copies = rotated(shard.copies.flatMap(joined), laps)
      return { ...shard, copies, founders: copies.map(({ id }) => id) }
    }
    return { ...full, shards: full.shards.map(founded), ...(hasOneShard && { startedWithOneShard: true }) }
  }

  /** @returns whether the group consists of exactly its target replicas */
  async #settle(map: ShardMap, group: Group, { present }: PlanOptions): Promise<boolean> {
    const { number, copies } = group
    const resting = restingOf(group, present).map(({ id }) => id)
    const wanted = copies.filter(({ id, isLeaving }) => isLeaving !== true && !resting.includes(id)).map(({ id }) => id)
    const key = wanted.join()
    // The end of a move deletes replicas, so only the group itself can confirm it.
    if (!isMoving(group) && this.#settled.get(number) === key) return true
    const strategy = number === 0 ? CONTROL : this.#options.replicate
    const name = groupName(this.#options.name, map, number)
    // A group that cannot change now must not block the others.
    const joining = copies.filter(({ isJoining, isLeaving }) => isJoining && !isLeaving).map(({ id }) => id)
    const demoted = copies.filter(({ isDemoted }) => isDemoted).map(({ id }) => id)
    const mayMove = async (): Promise<boolean> =>
      (await drainShards(this.#system, this.#options.name, [number], isOptionalMove(map, group, present))) === 'granted'
    const isSettled = await strategy
      .settle(this.#system, name, wanted, joining, mayMove, demoted, resting)
      .catch((error) => {
        this.#moves.failed(number, error)
        return false
      })
    if (isSettled) this.#settled.set(number, key)
    return isSettled
  }
}

/** @returns false if the map has changed meanwhile */
async function replace(client: ControlClient, map: ShardMap, next: ShardMap): Promise<boolean> {
  return ((await client.ask('write', { epoch: map.epoch, map: next })) as MapResult).isDone
}

function ledShardsOf({ node, loads, usage }: Measurement): readonly LedShard[] {
  const pinned = new Set(usage?.work.filter(({ isPinned }) => isPinned).map(({ shard }) => shard))
  return loads.map((load) => ({ ...load, leader: node, isPinned: pinned.has(load.shard) }))
}

/** A pinned shard does not count: it cannot move, and its waiting jobs get the estimated time of all other code. */
function typeLoadsOf(
  nodes: readonly BusyNode[],
  usages: ReadonlyMap<string, Usage>,
  loads: readonly LedShard[],
  hosts: readonly HostView[],
): readonly TypeLoad[] {
  const pinned = pinnedShards(loads)
  return [...usages].map(([node, { work }]) => {
    const { busy = 0, shards = [] } = nodes.find((one) => one.node === node) ?? {}
    const isCostly = work.some((shard) => shard.isCostly)
    const messageMs = hosts.find((host) => host.node === node)?.cpu?.messageMs ?? 0
    return { node, busy, shards: shards.filter(({ shard }) => !pinned.has(shard)), isCostly, messageMs }
  })
}

/** Whether a group only exchanges replicas between nodes that all stay. */
function isOptionalMove({ draining }: ShardMap, { copies }: Group, present: readonly string[]): boolean {
  const areStaying = copies.every(({ node }) => present.includes(node) && !draining.includes(node))
  return areStaying && copies.some(({ isJoining }) => isJoining)
}

function rotated<T>(items: readonly T[], by: number): readonly T[] {
  return items.map((_, i) => items[(by + i) % items.length]!)
}

/** The entry of a group that has its target replicas. @returns the same group if none has moved */
function reconfigured<G extends Group>(group: G, present: readonly string[]): G {
  const resting = restingOf(group, present)
  const others = group.copies.filter((replica) => !resting.includes(replica))
  if (!isMoving({ ...group, copies: others })) return group
  return {
    ...group,
    copies: group.copies.flatMap((replica) => (resting.includes(replica) ? replica : joined(replica))),
  }
}

/** The entry of a replica once its group has been reconfigured; none if it was leaving. */
function joined({ node, id, isLeaving }: Replica): readonly Replica[] {
  return isLeaving ? [] : [{ node, id }]
}

function holdersOf(hosts: readonly HostView[]): readonly Holder[] {
  const holderOf = (host: HostView): Holder => {
    const { node, name, priority, isStarting, behind, problem, cpu } = host
    const isUp = host.isAvailable && host.isConnected && host.isReachable
    const isCurrent = isUp && !isStarting && behind.length === 0
    const canLead = isCurrent && host.isStalled !== true
    return {
      node,
      name,
      priority,
      isHealthy: isCurrent && problem === null,
      canLead,
      isKept: host.isKept,
      cpu,
    }
  }
  return hosts.filter(({ holdsCopies }) => holdsCopies).map(holderOf)
}
